package pv_test

import (
	"reflect"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/identity"
	"github.com/cask-storage/cask/internal/rules/pv"
)

func fullBinding() pv.Binding {
	return pv.Binding{
		Namespace: "shop", Name: "data", Labels: map[string]string{"app": "db"}, Annotations: map[string]string{"cask.storage/grow-to": "1Ti"},
		Class: "fast", AttributesClass: "gold", AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOncePod},
		VolumeMode: corev1.PersistentVolumeBlock, FileSystem: "xfs", MountOptions: []string{"noatime"}, ReclaimPolicy: corev1.PersistentVolumeReclaimDelete,
		ReadOnly: true, StageSecret: &corev1.SecretReference{Name: "a", Namespace: "b"}, PublishSecret: &corev1.SecretReference{Name: "c", Namespace: "d"},
	}
}

func TestBindingRoundTrip(t *testing.T) {
	want := fullBinding()
	v := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "v"}, Spec: v1alpha1.VolumeSpec{Size: resource.MustParse("1Gi")}}
	volume, claim := want.Objects(v)
	claim.Annotations["pv.kubernetes.io/bind-completed"] = "yes" // a new claim that has it becomes Lost
	v.Annotations = map[string]string{v1alpha1.AnnotationBinding: pv.Describe(volume, claim).Encode()}
	if got := pv.BindingOf(v); got == nil || !reflect.DeepEqual(*got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if volume.Spec.ClaimRef.UID != "" || claim.Spec.VolumeName != "v" || pv.VolumeOf(volume) != "v" {
		t.Errorf("%+v and %+v are not reserved for each other", volume.Spec, claim.Spec)
	}
	claim.Annotations["large"] = strings.Repeat("x", 9<<10)
	if b := pv.Describe(volume, claim); b.Annotations != nil || b.Labels == nil {
		t.Errorf("with a large annotation: %d annotations, %d labels", len(b.Annotations), len(b.Labels))
	}
}

func TestBindingForAnotherClaim(t *testing.T) {
	b := fullBinding()
	if same := b.For(b.Claim()); !reflect.DeepEqual(same, b) {
		t.Errorf("under its own name: %+v", same)
	}
	other := b.For(types.NamespacedName{Namespace: "shop", Name: "old"})
	if other.Labels != nil || other.Annotations != nil || other.ReclaimPolicy != corev1.PersistentVolumeReclaimRetain {
		t.Errorf("a tool could prune this claim with its data: %+v", other)
	}
}

func TestStrictVolumeStaysOnItsNode(t *testing.T) {
	for _, node := range []string{"node1", strings.Repeat("n", 64)} {
		volume, _ := fullBinding().Objects(&v1alpha1.Volume{Spec: v1alpha1.VolumeSpec{Locality: v1alpha1.LocalityStrict, PreferredNode: node}})
		got := volume.Spec.NodeAffinity.Required.NodeSelectorTerms[0].MatchExpressions[0]
		if got.Key != identity.TopologyKey || got.Values[0] != identity.TopologyValue(node) {
			t.Errorf("node %s: %+v is not the topology of the driver", node, got)
		}
	}
}

func TestShareGetsReadWriteMany(t *testing.T) {
	for _, b := range []pv.Binding{{}, fullBinding()} {
		volume, claim := b.Objects(&v1alpha1.Volume{Spec: v1alpha1.VolumeSpec{Share: true}})
		if volume.Spec.AccessModes[0] != corev1.ReadWriteMany || claim.Spec.AccessModes[0] != corev1.ReadWriteMany || *claim.Spec.VolumeMode != corev1.PersistentVolumeFilesystem {
			t.Errorf("%+v and %+v", volume.Spec, claim.Spec)
		}
	}
}
