package volume

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/scheme"
)

// lineBench has a Reconciler that starts one volume at a time on three nodes.
type lineBench struct {
	*bench
	r       *Reconciler
	created time.Time
}

func newLineBench(t *testing.T) *lineBench {
	b := newBench(t)
	b.settings.StartsPerNode = 1
	api := fake.NewClientBuilder().WithScheme(scheme.New()).WithStatusSubresource(&v1alpha1.Volume{}).
		WithIndex(&corev1.Pod{}, "spec.nodeName", func(client.Object) []string { return nil }).Build()
	return &lineBench{bench: b, r: &Reconciler{Client: api, API: api, Settings: b.settings}, created: time.Now()}
}

// claim creates a Volume, and gives it a pass.
func (b *lineBench) claim(name string) *v1alpha1.Volume {
	b.Helper()
	v := b.s.Volume.DeepCopy()
	b.created = b.created.Add(time.Second)
	v.Name, v.UID, v.CreationTimestamp, v.Finalizers = name, types.UID(name), metav1.NewTime(b.created), []string{v1alpha1.FinalizerData}
	if err := b.r.Client.Create(b.Context(), v); err != nil {
		b.Fatal(err)
	}
	b.r.ledger.record(v.DeepCopy())
	b.starts(v)
	return v
}

// starts gives a Volume a pass, and reports whether it is placed.
func (b *lineBench) starts(v *v1alpha1.Volume) bool {
	b.Helper()
	if _, err := b.r.decideAndRecord(b.Context(), &State{Now: time.Now(), Volume: v, Nodes: b.s.Nodes, Pools: b.s.Pools}); err != nil {
		b.Fatal(err)
	}
	if err := b.r.Client.Get(b.Context(), client.ObjectKeyFromObject(v), v); err != nil {
		b.Fatal(err)
	}
	b.r.ledger.record(v.DeepCopy())
	return len(v.Status.Replicas) > 0
}

func (b *lineBench) serves(v *v1alpha1.Volume) {
	v.Status.State = v1alpha1.VolumeHealthy
	b.r.ledger.record(v.DeepCopy())
}

// A new claim has its pass at once. A steady flow of them would take every turn.
func TestQueuedVolumesStartInOrder(t *testing.T) {
	b := newLineBench(t)
	running, older, newer := b.claim("z"), b.claim("y"), b.claim("x")
	b.serves(running)
	newest := b.claim("w")
	if b.starts(newest) || b.starts(newer) || !b.starts(older) {
		t.Fatal("the oldest volume does not get the turn")
	}
	b.serves(older)
	if err := b.r.Client.Delete(t.Context(), newer); err != nil {
		t.Fatal(err)
	}
	if err := b.r.Client.Get(t.Context(), client.ObjectKeyFromObject(newer), newer); err != nil {
		t.Fatal(err)
	}
	if b.starts(newer) || !b.starts(newest) {
		t.Error("a deleted volume keeps its place")
	}
}

func TestVolumeWhosePassFailsBlocksNoOther(t *testing.T) {
	b := newLineBench(t)
	running, older, newer := b.claim("a"), b.claim("b"), b.claim("c")
	b.serves(running)
	if _, err := b.r.Reconcile(t.Context(), reconcile.Request{NamespacedName: client.ObjectKeyFromObject(older)}); err == nil {
		t.Fatal("the pass works without the indexes of the cache")
	}
	if !b.starts(newer) {
		t.Error("the next volume waits")
	}
}

// The others use up the budget, and wait for the volume whose turn has come.
func TestVolumeWhoseTurnHasComeNeedsNoBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newLineBench(t)
		b.r.Settings.StartsPerNode = 2
		running := []*v1alpha1.Volume{b.claim("a"), b.claim("b")}
		first, second, third := b.claim("c"), b.claim("d"), b.claim("e")
		for range retriesAtOnce {
			b.r.mayPass(third)
		}
		if b.r.mayPass(second) {
			t.Error("a volume has a pass while its nodes are busy")
		}
		b.serves(running[0])
		b.serves(running[1])
		if got := []bool{b.r.mayPass(first), b.r.mayPass(second), b.r.mayPass(third)}; !slices.Equal(got, []bool{true, true, false}) {
			t.Errorf("passes for two turns: %v", got)
		}
	})
}
