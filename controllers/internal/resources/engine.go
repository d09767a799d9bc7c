package resources

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/pool/spdk"
)

// workDir has the IO container's mounts and private sockets. Its mounts do not reach the node,
// so the kubelet never sees the files of a disk when it removes the directory.
const workDir = "/run/cask"

// withEngine adds what the pod of an IO container needs for more than files in a directory.
func withEngine(pod corev1.PodSpec, spec v1alpha1.StoragePoolSpec) corev1.PodSpec {
	if spec.Engine == v1alpha1.EngineZFS {
		return withNodeZFS(pod)
	}
	if spec.Devices == nil && spec.Engine != v1alpha1.EngineVhostUser {
		return pod
	}
	c := &pod.Containers[0]
	c.Env = append(c.Env, corev1.EnvVar{Name: "TMPDIR", Value: workDir})
	c.Resources.Limits = nil // it grows with disks and back ends, and its end would stall their replicas
	// Back ends run as the replicas' user.
	c.SecurityContext.Capabilities.Add = append(c.SecurityContext.Capabilities.Add, "SETUID", "SETGID", "KILL")
	mounts := []corev1.VolumeMount{{Name: "work", MountPath: workDir}}
	pod.Volumes = append(pod.Volumes, corev1.Volume{Name: "work", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}})
	if spec.Devices != nil { // a container's own /dev has neither links nor devices that come later
		c.SecurityContext = privileged()
		c.SecurityContext.ReadOnlyRootFilesystem = ptr.To(true)
		mounts = append(mounts, corev1.VolumeMount{Name: "dev", MountPath: "/dev"})
		pod.Volumes = append(pod.Volumes, corev1.Volume{Name: "dev", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/dev"}}})
	}
	c.VolumeMounts = append(c.VolumeMounts, mounts...)
	if spec.SPDK != nil {
		c.Env = append(c.Env, corev1.EnvVar{Name: "SPDK_PROTOCOL", Value: spec.SPDK.Protocol}) // a change restarts the pod
		addSPDK(&pod, *spec.SPDK, mounts)
	}
	return pod
}

// withNodeZFS lets the IO container run the node's zfs, in the root directory of the node's first
// process. A hostPath of that directory would also hold the mounts of all pods.
func withNodeZFS(pod corev1.PodSpec) corev1.PodSpec {
	pod.HostPID = true
	c := &pod.Containers[0]
	c.SecurityContext = privileged()
	c.SecurityContext.ReadOnlyRootFilesystem = ptr.To(true)
	c.Resources.Limits = nil // the kernel charges it for the work of its commands
	return pod
}

func privileged() *corev1.SecurityContext {
	return &corev1.SecurityContext{RunAsUser: ptr.To[int64](0), Privileged: ptr.To(true)}
}

func addSPDK(pod *corev1.PodSpec, s v1alpha1.PoolSPDK, mounts []corev1.VolumeMount) {
	memory := ptr.Deref(s.Memory, resource.MustParse("1Gi"))
	memory.Set(memory.Value() >> 21 << 21) // whole hugepages
	c := corev1.Container{
		Name: "spdk", Image: s.Image, Command: []string{"spdk_tgt"}, SecurityContext: privileged(), VolumeMounts: mounts,
		Args:      []string{"-r", workDir + "/" + spdk.SocketName, "-S", workDir, "--no-pci", "-m", "[" + s.CPUs + "]", "-s", fmt.Sprint(memory.Value() >> 20)},
		Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceMemory: memory}},
	}
	if s.Mode != "Poll" {
		c.Args = append(c.Args, "--interrupt-mode")
	}
	if s.Hugepages {
		c.Args = append(c.Args, "--huge-dir", "/hugepages")
		c.Resources.Requests[corev1.ResourceMemory] = resource.MustParse("128Mi")
		c.Resources.Limits = corev1.ResourceList{"hugepages-2Mi": memory}
		c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: "hugepages", MountPath: "/hugepages"})
		pod.Volumes = append(pod.Volumes, corev1.Volume{Name: "hugepages", VolumeSource: corev1.VolumeSource{
			EmptyDir: &corev1.EmptyDirVolumeSource{Medium: corev1.StorageMediumHugePages}}})
	} else {
		c.Args = append(c.Args, "--no-huge")
	}
	pod.Containers = append(pod.Containers, c)
}
