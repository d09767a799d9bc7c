package resources

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

// DrillDevice is where the pods of a drill have the restored volume.
const DrillDevice = "/dev/restored"

// checkMemoryMiB limits the check of a file system. xfs_repair may plan with three quarters of it.
const checkMemoryMiB = 4096

// DrillPod names a pod that uses a restored volume through a claim in Cask's namespace.
type DrillPod struct{ Name, Claim string }

// ComparePod is a mover that has the block device of a claim.
func (s Settings) ComparePod(m Mover, claim string) *corev1.Pod {
	pod := s.MoverPod(m)
	addDevice(&pod.Spec, claim)
	return pod
}

// CheckPod checks the file system on the block device of a claim. It has no token and no Secret.
func (s Settings) CheckPod(d DrillPod) *corev1.Pod {
	pod := s.drillPod(d.Name, "check", DrillDevice, fmt.Sprint("--memory-mib=", checkMemoryMiB/4*3), "--termination-log="+corev1.TerminationMessagePathDefault)
	addDevice(&pod.Spec, d.Claim)
	return pod
}

// ReplayPod does nothing. The node mounts its claim, which replays the log of the file system.
func (s Settings) ReplayPod(d DrillPod) *corev1.Pod {
	pod := s.drillPod(d.Name, "--version")
	addClaim(&pod.Spec, d.Claim)
	pod.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: restoredVolume, MountPath: "/restored", ReadOnly: true}}
	return pod
}

func (s Settings) drillPod(name string, args ...string) *corev1.Pod {
	limits := Limits{CPU: s.MoverLimits.CPU, Memory: s.MoverLimits.Memory, MemoryLimit: *resource.NewQuantity(checkMemoryMiB<<20, resource.BinarySI)}
	if limits.Memory.Cmp(limits.MemoryLimit) > 0 {
		limits.MemoryLimit = limits.Memory
	}
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: name, Labels: nameLabels(map[string]string{}, "drill")},
		Spec: s.Images.pulled(corev1.PodSpec{
			RestartPolicy:                 corev1.RestartPolicyNever,
			ServiceAccountName:            ServiceAccountMover,
			AutomountServiceAccountToken:  ptr.To(false),
			EnableServiceLinks:            ptr.To(false),
			NodeSelector:                  selectLinux(),
			Tolerations:                   s.tolerations(nil),
			TerminationGracePeriodSeconds: ptr.To[int64](10),
			SecurityContext:               unprivilegedPod(),
			Containers: []corev1.Container{{
				Name: "drill", Image: s.image("csi"), Args: args, Resources: limits.requirements(),
				SecurityContext: unprivilegedContainer(), TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
			}},
		}),
	}
}

const restoredVolume = "restored"

func addClaim(pod *corev1.PodSpec, claim string) {
	pod.Volumes = append(pod.Volumes, corev1.Volume{Name: restoredVolume,
		VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim}}})
}

// addDevice makes the pod root, still without capabilities: a device keeps the owner and the mode
// that it has on the node. The replicas' account has no rights, and OpenShift lets it be root.
func addDevice(pod *corev1.PodSpec, claim string) {
	addClaim(pod, claim)
	pod.Containers[0].VolumeDevices = []corev1.VolumeDevice{{Name: restoredVolume, DevicePath: DrillDevice}}
	pod.ServiceAccountName = ServiceAccountReplica
	pod.SecurityContext.RunAsNonRoot, pod.SecurityContext.RunAsUser, pod.SecurityContext.RunAsGroup = nil, ptr.To[int64](0), ptr.To[int64](0)
}
