package resources

import (
	"fmt"
	"path"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

// RestoreName names the Deployment and the Service that serve a backup to a volume.
func RestoreName(volume string) string { return volume + "-src" }

func restoreMover(v *v1alpha1.Volume, store *v1alpha1.BackupStore) Mover {
	keys := peerVolume(v)
	keys.Secret.Items = []corev1.KeyToPath{{Key: peer.MoverFile, Path: peer.KeyFile}} // the volume's own key could write to it
	return Mover{
		Name: RestoreName(v.Name), Store: store, Owner: ownedBy(v, "Volume"), Labels: VolumeLabels(v.Name),
		Command:  mover.CommandServe,
		Task:     mover.Serve{Backup: v.Spec.Source.Snapshot, Size: v.Spec.Source.Size.Value(), Listen: fmt.Sprintf(":%d", v1alpha1.PortSnapshots)},
		Identity: true, Serves: true,
		Volumes: []corev1.Volume{keys},
		Mounts:  []corev1.VolumeMount{{Name: keys.Name, MountPath: path.Join(mover.Root, mover.PeersDir), ReadOnly: true}},
	}
}

// RestoreService is the address of RestoreDeployment. It needs only the name of the store.
func (s Settings) RestoreService(v *v1alpha1.Volume, store string) *corev1.Service {
	return s.MoverService(restoreMover(v, &v1alpha1.BackupStore{ObjectMeta: metav1.ObjectMeta{Name: store}}))
}

// RestoreDeployment serves the backup that a volume is restored from. Applications wait for it, and
// it has no state. So a new pod starts before the old one ends.
func (s Settings) RestoreDeployment(v *v1alpha1.Volume, store *v1alpha1.BackupStore) *appsv1.Deployment {
	d := s.MoverDeployment(restoreMover(v, store))
	d.Spec.Strategy = appsv1.DeploymentStrategy{Type: appsv1.RollingUpdateDeploymentStrategyType,
		RollingUpdate: &appsv1.RollingUpdateDeployment{MaxSurge: new(intstr.FromInt32(1)), MaxUnavailable: new(intstr.FromInt32(0))}}
	removeSeed(&d.Spec.Template.Spec)
	d.Annotations[AnnotationHash] = hash(d.Spec)
	return d
}

// removeSeed takes the cluster's own secret from a mover that only reads. A new cluster may have none yet.
func removeSeed(pod *corev1.PodSpec) {
	i := slices.IndexFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Secret != nil && v.Secret.SecretName == SeedSecretName })
	if i < 0 {
		return
	}
	name, c := pod.Volumes[i].Name, &pod.Containers[0]
	pod.Volumes = slices.Delete(pod.Volumes, i, i+1)
	c.VolumeMounts = slices.DeleteFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == name })
}
