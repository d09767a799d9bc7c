package resources

import (
	"fmt"
	"path"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/backup/orders"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

// ReplicationMover describes the lasting mover of a Replication. Its orders name the volumes, so it
// does not restart when they change.
func ReplicationMover(name, label string, store *v1alpha1.BackupStore, series string) Mover {
	return Mover{
		Name: name, Store: store, Labels: map[string]string{v1alpha1.LabelReplication: label}, Identity: true, Serves: true,
		Command: orders.Command, Task: orders.Task{Series: series, Orders: fmt.Sprintf(":%d", v1alpha1.PortOrders), Port: v1alpha1.PortPoints},
		Volumes: []corev1.Volume{{Name: orders.KeyDir, VolumeSource: ownSecret(v1alpha1.PeerSecretName(name))}},
		Mounts:  []corev1.VolumeMount{{Name: orders.KeyDir, MountPath: path.Join(mover.Root, orders.KeyDir), ReadOnly: true}},
	}
}

// ReplicationService has the port for orders, and one for each member.
func (s Settings) ReplicationService(m Mover, members int) *corev1.Service {
	service := s.MoverService(m)
	numbered := func(name string, number int32) corev1.ServicePort {
		return corev1.ServicePort{Name: name, Port: number, TargetPort: intstr.FromInt32(number), Protocol: corev1.ProtocolTCP}
	}
	service.Spec.PublishNotReadyAddresses = false // orders must not reach a pod on a lost node
	service.Spec.Ports = []corev1.ServicePort{numbered("orders", v1alpha1.PortOrders)}
	for i := range int32(min(members, v1alpha1.MaxGroup)) { //nolint:gosec // it is bounded
		service.Spec.Ports = append(service.Spec.Ports, numbered(fmt.Sprintf("member-%d", i), v1alpha1.PortPoints+i))
	}
	return service
}

// OrdersSecret holds the key with which the operator and a Replication's mover authenticate each other.
func (s Settings) OrdersSecret(m Mover, key string) *corev1.Secret {
	secret := &corev1.Secret{ObjectMeta: s.moverMeta(m), Type: corev1.SecretTypeOpaque,
		Data: map[string][]byte{peer.KeyFile: []byte(key), peer.RequiredFile: []byte("true")}}
	secret.Name = v1alpha1.PeerSecretName(m.Name)
	return secret
}
