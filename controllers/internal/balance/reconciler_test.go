package balance

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/scheme"
)

// unevenCluster has eight volumes on one of two nodes.
func unevenCluster(rebalance *v1alpha1.PoolRebalance) client.Client {
	pool := &v1alpha1.StoragePool{ObjectMeta: metav1.ObjectMeta{Name: "pool"}, Spec: v1alpha1.StoragePoolSpec{Rebalance: rebalance}}
	objects := []client.Object{pool}
	for _, name := range []string{"full", "empty"} {
		objects = append(objects, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}})
		pool.Status.Nodes = append(pool.Status.Nodes, v1alpha1.PoolNode{Name: name, Ready: true, Available: resource.MustParse("20Gi")})
	}
	for i := range 8 {
		objects = append(objects, &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("v", i)},
			Spec: v1alpha1.VolumeSpec{Size: resource.MustParse("1Gi"), Replicas: 1},
			Status: v1alpha1.VolumeStatus{State: v1alpha1.VolumeHealthy, Voters: []string{"r0"},
				Replicas: []v1alpha1.VolumeReplica{{ID: "r0", Node: "full", Pool: "pool", State: v1alpha1.ReplicaInSync}}}})
	}
	return fake.NewClientBuilder().WithScheme(scheme.New()).WithStatusSubresource(&v1alpha1.Volume{}).WithObjects(objects...).Build()
}

// staleCache writes to the API server, and never shows the result.
type staleCache struct {
	client.Client
	api client.Client
}

func (c staleCache) Status() client.SubResourceWriter { return c.api.Status() }

func TestLimitHoldsWithStaleCache(t *testing.T) {
	for want, rebalance := range map[int]*v1alpha1.PoolRebalance{0: nil, 2: {Automatic: true}, 3: {Automatic: true, MovesAtOnce: 3}} {
		api := unevenCluster(rebalance)
		r := &Reconciler{Client: staleCache{unevenCluster(rebalance), api}, API: api}
		for range 3 {
			result, err := r.Reconcile(t.Context(), ctrl.Request{})
			if err != nil || (result.RequeueAfter > 0) != (want > 0) {
				t.Fatalf("%+v: result %+v, error %v", rebalance, result, err)
			}
		}
		var all v1alpha1.VolumeList
		if err := api.List(t.Context(), &all); err != nil {
			t.Fatal(err)
		}
		got := 0
		for _, v := range all.Items {
			if v.Status.Moving() && v.Status.Move.Node == "empty" {
				got++
			}
		}
		if got != want {
			t.Errorf("%+v: %d moves, want %d", rebalance, got, want)
		}
	}
}
