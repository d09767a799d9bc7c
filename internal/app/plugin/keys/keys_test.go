package keys

import (
	"errors"
	"slices"
	"strings"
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

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func TestRotateAndPrune(t *testing.T) {
	keys, name := diskkeytest.Ring("a", "b", "c"), client.ObjectKey{Namespace: "cask", Name: v1alpha1.DefaultKeySecret}
	scheme := runtime.NewScheme()
	must(t, corev1.AddToScheme(scheme), v1alpha1.AddToScheme(scheme))
	v := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "v"}, Spec: v1alpha1.VolumeSpec{AtRest: v1alpha1.AtRest{EncryptionAtRest: true}}}
	c := fake.NewClientBuilder().WithScheme(scheme).WithObjects(v, &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "plain"}},
		&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: name.Namespace, Name: name.Name}, Data: map[string][]byte{"key": []byte(keys[0].Text() + "\r\n")}}).Build()
	read := func() *State {
		s, err := Read(t.Context(), c, name)
		must(t, err)
		return s
	}
	stale := read()
	for _, k := range []diskkey.Key{keys[1], keys[2], keys[2]} {
		must(t, read().Rotate(t.Context(), c, k))
	}
	if stale.Rotate(t.Context(), c, keys[1]) == nil {
		t.Error("a second rotation at the same time has overwritten the first")
	}
	for _, other := range []string{keys[0].ID(), "", "0123456789abcdef", v1alpha1.KeyIDNone} {
		v.Status.Replicas = []v1alpha1.VolumeReplica{{ID: "r0", KeyID: keys[2].ID()}, {ID: "r1", KeyID: other}}
		must(t, c.Update(t.Context(), v))
		var table strings.Builder
		must(t, read().Write(&table))
		if missing := strings.Contains(table.String(), "MISSING"); missing != (other == "0123456789abcdef") || strings.Contains(table.String(), keys[2].Text()) {
			t.Errorf("a replica with the key %q:\n%s", other, &table)
		}
		err, left := read().Prune(t.Context(), c), read().ring.IDs()
		if other == v1alpha1.KeyIDNone {
			if err != nil || !slices.Equal(left, []string{keys[2].ID()}) {
				t.Errorf("no replica needs a previous key: %v, keys %v", err, left)
			}
		} else if err == nil || !strings.Contains(err.Error(), "v-r1") || len(left) != 3 {
			t.Errorf("a replica with the key %q: %v, keys %v", other, err, left)
		}
	}
}
