package resources

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

// ServiceAccountMover has no role, and movers get no token.
const ServiceAccountMover = "cask-mover"

// SeedSecretName is the Secret with the cluster's own secret for backups.
const SeedSecretName = "cask-backup-key"

// ReaderSecretName is the Secret with the key that reads a volume's snapshots, and can do nothing
// else with the volume.
func ReaderSecretName(volume string) string { return volume + "-reader" }

// Mover describes a pod that uses a BackupStore. Package movers creates the Secrets that it needs.
type Mover struct {
	// Name of the Pod, or of the Deployment and its Service: a DNS label.
	Name  string
	Store *v1alpha1.BackupStore
	// Owner controls the objects, and has cluster scope. Nil: the store.
	Owner []metav1.OwnerReference
	// Labels are added to those of every mover: its role, store and command.
	Labels map[string]string
	// Annotations are those of a MoverPod.
	Annotations map[string]string

	Command string
	Task    any // becomes --task, as JSON

	// Identity mounts the store's private key.
	Identity bool
	// Sources are the volumes whose snapshots it reads.
	Sources []string
	// Serves opens the port for snapshots. I/O of volumes waits for such a mover, so it has their
	// priority. Other movers have the default one, and preempt nothing.
	Serves bool
	// Volumes and Mounts are added to the pod.
	Volumes []corev1.Volume
	Mounts  []corev1.VolumeMount
}

// OwnedBy is a Mover's Owner: an object of Cask with cluster scope.
func OwnedBy(owner metav1.Object, kind string) []metav1.OwnerReference { return ownedBy(owner, kind) }

// labelMoverName selects the pods of one Deployment.
const labelMoverName = "cask.storage/mover-name"

func (m Mover) selector() map[string]string {
	return map[string]string{v1alpha1.LabelRole: v1alpha1.RoleMover, labelMoverName: m.Name}
}

func (s Settings) moverMeta(m Mover) metav1.ObjectMeta {
	labels := nameLabels(m.selector(), v1alpha1.RoleMover)
	maps.Copy(labels, m.Labels)
	labels[v1alpha1.LabelStore], labels[v1alpha1.LabelMover] = m.Store.Name, m.Command
	if m.Owner == nil {
		m.Owner = ownedBy(m.Store, "BackupStore")
	}
	return metav1.ObjectMeta{Namespace: s.Namespace, Name: m.Name, Labels: labels, OwnerReferences: m.Owner}
}

// MoverPod does its task once. It is no Job: the operator decides about retries, and the name of a
// Pod guarantees that there is only one.
func (s Settings) MoverPod(m Mover) *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: s.moverMeta(m), Spec: s.moverSpec(m)}
	pod.Spec.RestartPolicy = corev1.RestartPolicyNever
	pod.Annotations = map[string]string{AnnotationHash: hash(pod.Spec), "cluster-autoscaler.kubernetes.io/safe-to-evict": "true"}
	maps.Copy(pod.Annotations, m.Annotations)
	return pod
}

// MoverDeployment runs one mover for as long as it is needed.
func (s Settings) MoverDeployment(m Mover) *appsv1.Deployment {
	pod := s.moverSpec(m)
	pod.Containers[0].LivenessProbe, pod.Containers[0].ReadinessProbe = probe("/healthz", 10, 6), probe("/readyz", 2, 5)
	d := &appsv1.Deployment{
		ObjectMeta: s.moverMeta(m),
		Spec: appsv1.DeploymentSpec{
			Replicas:             ptr.To[int32](1),
			RevisionHistoryLimit: ptr.To[int32](1),
			Strategy:             appsv1.DeploymentStrategy{Type: appsv1.RecreateDeploymentStrategyType},
			Selector:             &metav1.LabelSelector{MatchLabels: m.selector()},
			Template:             corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: s.moverMeta(m).Labels}, Spec: pod},
		},
	}
	d.Annotations = map[string]string{AnnotationHash: hash(d.Spec)}
	return d
}

// MoverService is the address of a MoverDeployment that serves, also while it is not ready.
func (s Settings) MoverService(m Mover) *corev1.Service {
	return &corev1.Service{
		ObjectMeta: s.moverMeta(m),
		Spec: corev1.ServiceSpec{
			Selector:                 m.selector(),
			PublishNotReadyAddresses: true,
			Ports:                    []corev1.ServicePort{servicePort("snapshots", v1alpha1.PortSnapshots), servicePort("health", v1alpha1.PortHealth)},
		},
	}
}

func (s Settings) moverSpec(m Mover) corev1.PodSpec {
	pod := corev1.PodSpec{
		ServiceAccountName:            ServiceAccountMover,
		AutomountServiceAccountToken:  ptr.To(false),
		NodeSelector:                  selectLinux(),
		EnableServiceLinks:            ptr.To(false),
		TerminationGracePeriodSeconds: ptr.To[int64](10),
		SecurityContext:               unprivilegedPod(),
		Tolerations:                   s.tolerations(nil),
		Containers:                    []corev1.Container{s.moverContainer(m)},
		Volumes:                       slices.Clone(m.Volumes),
	}
	if m.Serves {
		pod.PriorityClassName, pod.Tolerations = s.VolumePriority, s.tolerations(servingMoverTolerations())
	}
	mount := func(name, dir string, source corev1.VolumeSource) {
		pod.Volumes = append(pod.Volumes, corev1.Volume{Name: name, VolumeSource: source})
		c := &pod.Containers[0]
		c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: name, MountPath: path.Join(mover.Root, dir), ReadOnly: true})
	}
	mount("store", mover.CredentialsDir, usersSecret(m.Store.Spec.Secret))
	mount("cluster", mover.ClusterDir, ownSecret(SeedSecretName))
	if m.Identity && m.Store.Spec.IdentitySecret != "" {
		mount("identity", mover.IdentityDir, usersSecret(m.Store.Spec.IdentitySecret))
	}
	for i, volume := range m.Sources {
		mount(fmt.Sprintf("source-%d", i), path.Join(mover.SourcesDir, volume), ownSecret(ReaderSecretName(volume)))
	}
	return s.Images.pulled(pod)
}

func ownSecret(name string) corev1.VolumeSource {
	return corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: name, DefaultMode: ptr.To[int32](0o444)}}
}

// usersSecret is optional, so that the mover starts and reports what is missing.
func usersSecret(name string) corev1.VolumeSource {
	source := ownSecret(name)
	source.Secret.Optional = ptr.To(true)
	return source
}

func (s Settings) moverContainer(m Mover) corev1.Container {
	c := corev1.Container{
		Name:  "mover",
		Image: s.image("mover"),
		Args: slices.Concat([]string{m.Command, jsonFlag("store", mover.StoreOf(m.Store)), jsonFlag("task", m.Task),
			fmt.Sprintf("--health=:%d", v1alpha1.PortHealth), "--report=" + corev1.TerminationMessagePathDefault}, s.logArgs()),
		Env:                      []corev1.EnvVar{{Name: "GOMEMLIMIT", Value: strconv.FormatInt(s.MoverLimits.Planned(), 10)}},
		Ports:                    []corev1.ContainerPort{port("health", v1alpha1.PortHealth)},
		Resources:                s.MoverLimits.requirements(),
		SecurityContext:          unprivilegedContainer(),
		TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
		VolumeMounts:             slices.Clone(m.Mounts),
	}
	if m.Serves {
		c.Ports = append(c.Ports, port("snapshots", v1alpha1.PortSnapshots))
	}
	return c
}

// jsonFlag escapes each $, because the kubelet expands $(NAME) and $$ in arguments.
func jsonFlag(name string, value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		panic(fmt.Sprintf("encode %T: %v", value, err)) // tasks are plain data: a bug
	}
	return "--" + name + "=" + strings.ReplaceAll(string(text), "$", `\u0024`)
}

// SeedSecret has no owner: it outlives stores.
func (s Settings) SeedSecret(seed string) *corev1.Secret {
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: SeedSecretName, Labels: nameLabels(map[string]string{}, v1alpha1.RoleMover)},
		Immutable:  ptr.To(true),
		Type:       corev1.SecretTypeOpaque,
		Data:       map[string][]byte{mover.SeedFile: []byte(seed)},
	}
}

// ReaderSecret holds a volume's peer.SnapshotKey.
func (s Settings) ReaderSecret(v *v1alpha1.Volume, key string) *corev1.Secret {
	return &corev1.Secret{
		ObjectMeta: s.meta(v, ReaderSecretName(v.Name), VolumeLabels(v.Name)),
		Type:       corev1.SecretTypeOpaque,
		Data:       map[string][]byte{peer.SourceFile: []byte(key)},
	}
}
