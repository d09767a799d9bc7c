package resources

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/sys/diskkey"
)

// Where a replica finds the keys of its extent.
const (
	diskKeysVolume = "disk-keys"
	diskKeysPath   = "/disk-keys"
)

// DiskKeySecret is the Secret of encrypted volumes that name none.
func (s Settings) DiskKeySecret(key string) *corev1.Secret {
	return &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: v1alpha1.DefaultKeySecret, Labels: nameLabels(map[string]string{}, "disk-key")},
		Type:       corev1.SecretTypeOpaque,
		Data:       map[string][]byte{diskkey.CurrentEntry: []byte(key)},
	}
}

// addAtRest gives the pod of a replica what encryption and deduplication need. The Secret is
// optional: a replica that is not encrypted yet starts without it, and the others say what they lack.
func addAtRest(pod *corev1.PodSpec, a v1alpha1.AtRest) {
	c := &pod.Containers[0]
	if a.Deduplication {
		c.Args = append(c.Args, "--deduplicate")
	}
	if a.EncryptionAtRest {
		c.Args = append(c.Args, "--disk-keys="+diskKeysPath)
		c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: diskKeysVolume, MountPath: diskKeysPath, ReadOnly: true})
		pod.Volumes = append(pod.Volumes, corev1.Volume{Name: diskKeysVolume, VolumeSource: corev1.VolumeSource{
			Secret: &corev1.SecretVolumeSource{SecretName: a.KeySecret(), DefaultMode: new(int32(0o444)), Optional: new(true)}}})
	}
}
