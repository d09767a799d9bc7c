package protection

import (
	"testing"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/scheme"
)

// TestShortPool: snapshots go early only for a pool that has promised more than it has.
func TestShortPool(t *testing.T) {
	for _, c := range []struct {
		overcommit, reserve int32
		node, free          string
		short               bool
	}{{200, 10, "a", "9G", true}, {200, 10, "a", "11G", false}, {100, 10, "a", "1G", false}, {200, 0, "a", "4G", true}, {200, 10, "b", "1G", false}} {
		pool := &v1alpha1.StoragePool{ObjectMeta: metav1.ObjectMeta{Name: "p"}, Spec: v1alpha1.StoragePoolSpec{OvercommitPercent: &c.overcommit, ReservePercent: &c.reserve}}
		pool.Status.Nodes = []v1alpha1.PoolNode{{Name: c.node, Ready: true, Capacity: resource.MustParse("100G"), Free: resource.MustParse(c.free)}}
		r := Reconciler{Client: fake.NewClientBuilder().WithScheme(scheme.New()).WithObjects(pool).Build()}
		v := &v1alpha1.Volume{Status: v1alpha1.VolumeStatus{Replicas: []v1alpha1.VolumeReplica{{Node: "a", Pool: "p"}}}}
		if got := r.shortPool(t.Context(), v); (got != "") != c.short {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
