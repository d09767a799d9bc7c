package keys

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/sys/diskkey"
	"github.com/cask-storage/cask/internal/sys/diskkey/diskkeytest"
)

// newCluster has the default Secret with one key, and an encrypted volume.
func newCluster(t *testing.T, key diskkey.Key, secret string, replicas ...v1alpha1.VolumeReplica) (c client.Client, read func() *State) {
	name, scheme := client.ObjectKey{Namespace: "cask", Name: v1alpha1.DefaultKeySecret}, runtime.NewScheme()
	must(t, corev1.AddToScheme(scheme), v1alpha1.AddToScheme(scheme))
	c = fake.NewClientBuilder().WithScheme(scheme).WithObjects(
		&v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "v"}, Status: v1alpha1.VolumeStatus{Replicas: replicas},
			Spec: v1alpha1.VolumeSpec{AtRest: v1alpha1.AtRest{EncryptionAtRest: true, EncryptionKeySecret: secret}}},
		&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: name.Namespace, Name: name.Name}, Data: map[string][]byte{"key": []byte(key.Text())}}).Build()
	return c, func() *State {
		s, err := Read(t.Context(), c, name)
		must(t, err)
		return s
	}
}

// The replica has changed to b, or is about to. Its report is from before both rotations.
func TestPruneAfterRotationIsUndone(t *testing.T) {
	keys := diskkeytest.Ring("a", "b")
	c, read := newCluster(t, keys[0], "", v1alpha1.VolumeReplica{ID: "r0", KeyID: keys[0].ID()})
	must(t, read().Rotate(t.Context(), c, keys[1]))
	if read().Rotate(t.Context(), c, keys[0]) != nil {
		return // a refusal is safe
	}
	err := read().Prune(t.Context(), c)
	if _, kept := read().ring.Find(keys[1].ID()); !kept {
		t.Errorf("the key that was current a moment ago is removed: %v", err)
	}
}

// The volume names another Secret, which lacks its key or does not exist.
func TestPruneKeepsKeyOfVolumeThatMoves(t *testing.T) {
	keys := diskkeytest.Ring("a", "b")
	c, read := newCluster(t, keys[0], "other", v1alpha1.VolumeReplica{ID: "r0", KeyID: keys[0].ID()})
	must(t, read().Rotate(t.Context(), c, keys[1]))
	err := read().Prune(t.Context(), c)
	if _, kept := read().ring.Find(keys[0].ID()); !kept {
		t.Errorf("the only copy of the key that v-r0 reports is removed: %v", err)
	}
}
