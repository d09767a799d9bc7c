package resources

import (
	"cmp"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// Images has optional settings for the images of volumes and pools. An empty field does
// not change the pods, because each change restarts the pods of every volume.
type Images struct {
	// Full references, with a tag or a digest. Empty: prefix and tag decide.
	Target, Replica, IOC, Mover, CSI, NFS, SMB string
	// PullPolicy of all containers. Empty: Kubernetes decides.
	PullPolicy corev1.PullPolicy
	// PullSecrets are names of Secrets in the namespace of the pods, separated by commas.
	PullSecrets string
}

func (s Settings) image(name string) string {
	own := map[string]string{"target": s.Images.Target, "replica": s.Images.Replica, "ioc": s.Images.IOC, "mover": s.Images.Mover, "csi": s.Images.CSI,
		"nfs": s.Images.NFS, "smb": s.Images.SMB}
	return cmp.Or(own[name], s.ImagePrefix+name+":"+s.ImageTag)
}

// pulled sets the pull policy and the pull secrets of a pod.
func (i Images) pulled(pod corev1.PodSpec) corev1.PodSpec {
	for name := range strings.FieldsFuncSeq(i.PullSecrets, func(r rune) bool { return r == ',' }) {
		pod.ImagePullSecrets = append(pod.ImagePullSecrets, corev1.LocalObjectReference{Name: name})
	}
	for n := range pod.Containers {
		pod.Containers[n].ImagePullPolicy = i.PullPolicy
	}
	return pod
}
