package volume

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/controllers/internal/scheme"
	"github.com/cask-storage/cask/internal/rules/placement"
	"github.com/cask-storage/cask/internal/sys/seedtest"
)

const mi = 1 << 20

// load gives each node 10 pod slots, 1Gi and one CPU, of which node2 has some taken.
func (b *bench) load(taken placement.Requests) {
	for i := range b.s.Nodes {
		b.s.Nodes[i].Status.Allocatable = corev1.ResourceList{"pods": resource.MustParse("10"), "memory": resource.MustParse("1Gi"), "cpu": resource.MustParse("1")}
	}
	b.s.Room.Loads = map[string]placement.Requests{"node2": taken}
}

func (b *bench) wantPlaced(replicas int, reason, words string) {
	b.Helper()
	b.settle()
	c := meta.FindStatusCondition(b.s.Volume.Status.Conditions, v1alpha1.ConditionPlaced)
	if got := len(b.s.Volume.Status.Replicas); got != replicas || c.Reason != reason || !strings.Contains(c.Message, words) {
		b.Errorf("%d replicas, %s: %s; want %d, %s: %s", got, c.Reason, c.Message, replicas, reason, words)
	}
}

func TestNewVolumeNeedsRoom(t *testing.T) {
	for name, c := range map[string]struct {
		taken     placement.Requests
		addresses int64
		replicas  int
		reason    string
		words     string
	}{
		"just enough":            {placement.Requests{Pods: 8, MilliCPU: 980, Memory: 928 * mi}, 4, 3, ReasonPlaced, "node2"},
		"no slot for the target": {placement.Requests{Pods: 9}, 4, 0, ReasonInsufficientResources, "on 3 nodes: node2 is short of pod slots;"},
		"memory and CPU":         {placement.Requests{MilliCPU: 981, Memory: 929 * mi}, 4, 0, ReasonInsufficientResources, "node2 is short of memory and CPU;"},
		"addresses":              {placement.Requests{}, 3, 0, ReasonNoServiceAddresses, "needs 4 Services"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.load(c.taken)
			b.s.Room.Addresses = &c.addresses
			b.wantPlaced(c.replicas, c.reason, c.words)
		})
	}
}

func TestFullNodeIsPassedOver(t *testing.T) {
	b := newBench(t)
	b.grow("node3")
	b.load(placement.Requests{Pods: 10})
	b.s.Volume.Spec.PreferredNode = "node2"
	b.wantPlaced(3, ReasonPlaced, "r0 on node0 in pool pool, r1 on node1 in pool pool, r2 on node3")
}

func TestMissingSpaceIsNamedFirst(t *testing.T) {
	b := newBench(t)
	b.load(placement.Requests{Pods: 10})
	b.s.Pools[0].Status.Nodes[0].Available = resource.MustParse("1Gi")
	b.wantPlaced(0, ReasonInsufficientCapacity, "node0 has 1Gi left in pool pool, node2 is short of pod slots")
}

func TestAddedReplicaNeedsRoom(t *testing.T) {
	b := newBench(t)
	b.s.Volume.Spec.Replicas = 2
	b.serve()
	b.s.Volume.Spec.Replicas = 3
	b.load(placement.Requests{Pods: 10})
	b.wantPlaced(2, ReasonInsufficientResources, "node2 is short of pod slots")
	b.load(placement.Requests{Pods: 9})
	b.s.Room.Addresses = new(int64(0))
	b.wantPlaced(2, ReasonNoServiceAddresses, "needs 1 Service,")
	b.s.Room.Addresses = new(int64(1))
	b.wantPlaced(3, ReasonPlaced, "r2 on node2")
}

// TestPlacedReplicaNeedsNoRoom: a replica with data gets its Deployment on a full node too.
func TestPlacedReplicaNeedsNoRoom(t *testing.T) {
	b := newBench(t)
	b.serve()
	b.load(placement.Requests{Pods: 10})
	clear(b.s.Deployments)
	if b.wantPlaced(3, ReasonPlaced, ""); len(b.s.Deployments) != 4 {
		t.Errorf("%d Deployments", len(b.s.Deployments))
	}
}

func TestRefusedService(t *testing.T) {
	b := newBench(t)
	b.serve()
	b.s.ServiceRefusal = "range is full"
	delete(b.s.Services, resources.ReplicaName("pvc-1", "r1"))
	b.pass()
	b.condition(v1alpha1.ConditionPlaced, ReasonServiceRefused)
	b.wantPlaced(3, ReasonPlaced, "")
}

func TestSumRoom(t *testing.T) {
	b := newBench(t)
	b.serve()
	pod := func(namespace, role, replica string, phase corev1.PodPhase) corev1.Pod {
		labels := map[string]string{v1alpha1.LabelVolume: "pvc-1", v1alpha1.LabelRole: role, v1alpha1.LabelReplica: replica}
		asks := corev1.ResourceRequirements{Requests: corev1.ResourceList{"memory": resource.MustParse("256Mi")}}
		return corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Labels: labels},
			Spec: corev1.PodSpec{Containers: []corev1.Container{{Resources: asks}}}, Status: corev1.PodStatus{Phase: phase}}
	}
	const guard, replica, target = 16, 64, 32
	for name, c := range map[string]struct {
		edit                    func(*v1alpha1.VolumeStatus)
		pods                    []corev1.Pod
		slots, memory, services int64 // on node1, which has r1
	}{
		"a pod that is not there yet": {nil, nil, 2, guard + replica, 4},
		"one that is there":           {nil, []corev1.Pod{pod(v1alpha1.Namespace, "replica", "r1", corev1.PodRunning)}, 2, guard + 256, 4},
		"one that was evicted":        {nil, []corev1.Pod{pod(v1alpha1.Namespace, "replica", "r1", corev1.PodFailed)}, 2, guard + replica, 4},
		"another's with its labels":   {nil, []corev1.Pod{pod("shop", "replica", "r1", corev1.PodRunning)}, 3, guard + replica + 256, 4},
		"a target without a node":     {func(st *v1alpha1.VolumeStatus) { st.Target.Node = "" }, nil, 3, guard + replica + target, 4},
		"asleep":                      {func(st *v1alpha1.VolumeStatus) { st.Sleep = &v1alpha1.VolumeSleep{Phase: v1alpha1.PhaseAsleep} }, nil, 1, guard, 1},
	} {
		v := b.s.Volume.DeepCopy()
		if c.edit != nil {
			c.edit(&v.Status)
		}
		var sum tally
		sum.count(v, 1)
		read := census{nodes: map[string]nodeReading{"node1": sumPods(c.pods, v1alpha1.Namespace, time.Now())}, addresses: new(int64(10))}
		room := read.sumRoom(&sum, b.settings)
		if got := room.Loads["node1"]; got.Pods != c.slots || got.Memory != c.memory*mi || *room.Addresses != 10-c.services {
			t.Errorf("%s: %+v, %d addresses are free", name, got, *room.Addresses)
		}
		if got := room.Space[Location{Node: "node1", Pool: "pool"}]; got != ExtentSize(gi) {
			t.Errorf("%s: %d bytes", name, got)
		}
		if sum.count(v, -1); len(sum.space)+len(sum.pods) != 0 || sum.services != 0 {
			t.Errorf("%s: left after its removal: %+v", name, sum)
		}
	}
}

// laggingCluster has a Reconciler whose watch delivers each write late, and an API server that
// loses some answers.
type laggingCluster struct {
	*Reconciler
	rng       *rand.Rand
	delivered time.Time // of the last event: a watch keeps the order
}

func newLaggingCluster(rng *rand.Rand) *laggingCluster {
	c := &laggingCluster{rng: rng, Reconciler: &Reconciler{Settings: resources.DefaultSettings()}}
	api := fake.NewClientBuilder().WithScheme(scheme.New()).WithStatusSubresource(&v1alpha1.Volume{}).
		WithIndex(&corev1.Pod{}, "spec.nodeName", func(o client.Object) []string { return []string{o.(*corev1.Pod).Spec.NodeName} }).
		WithInterceptorFuncs(interceptor.Funcs{SubResourceUpdate: c.updateStatus}).Build()
	c.Client, c.API = api, api
	return c
}

func (c *laggingCluster) deliver(o client.Object) {
	seen := o.DeepCopyObject().(client.Object)
	at := time.Now().Add(time.Duration(c.rng.IntN(500)) * time.Millisecond)
	c.delivered = slices.MaxFunc([]time.Time{at, c.delivered.Add(time.Millisecond)}, time.Time.Compare)
	time.AfterFunc(time.Until(c.delivered), func() { c.ledger.record(seen) })
}

func (c *laggingCluster) updateStatus(ctx context.Context, api client.Client, _ string, o client.Object, _ ...client.SubResourceUpdateOption) error {
	if err := api.Status().Update(ctx, o); err != nil {
		return err
	}
	if c.deliver(o); c.rng.IntN(4) == 0 {
		return errAnswerLost
	}
	return nil
}

var errAnswerLost = errors.New("the answer was lost")

// TestRoomIsGivenOnce: whatever the watch lacks, nodes get exactly the volumes that they have
// room for.
func TestRoomIsGivenOnce(t *testing.T) {
	rng := rand.New(rand.NewPCG(seedtest.Choose(t), 0))
	for range 30 {
		synctest.Test(t, func(t *testing.T) {
			b, c := newBench(t), newLaggingCluster(rng)
			b.load(placement.Requests{})
			foreign := rng.IntN(10)
			for i := range foreign {
				pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: fmt.Sprint("app", i)}, Spec: corev1.PodSpec{NodeName: "node1"}}
				if err := c.Client.Create(t.Context(), pod); err != nil {
					t.Fatal(err)
				}
			}
			placed := 0
			for i := range 7 {
				v := b.s.Volume.DeepCopy()
				v.Name, v.UID, v.Finalizers = fmt.Sprint("v", i), types.UID(fmt.Sprint("uid", i)), []string{v1alpha1.FinalizerData}
				if err := c.Client.Create(t.Context(), v); err != nil {
					t.Fatal(err)
				}
				if c.deliver(v); rng.IntN(4) == 0 {
					c.ledger.distrust() // as another leader begins
				}
				plan, err := c.decideAndRecord(t.Context(), &State{Volume: v, Nodes: b.s.Nodes, Pools: b.s.Pools})
				if err != nil && !errors.Is(err, errAnswerLost) {
					t.Fatal(err)
				}
				placed += len(plan.Status.Replicas) / 3
			}
			if want := (10 - foreign - 1) / 2; placed != want { // a guard, and a replica and a target for each volume
				t.Errorf("%d volumes were placed next to %d pods, want %d", placed, foreign, want)
			}
			<-time.After(time.Minute) // the last events
		})
	}
}

// TestLedgerRecovers: a version that the watch never delivers fails one decision only.
func TestLedgerRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newLaggingCluster(nil)
		first := c.ledger.catchUp(t.Context(), c.API)
		c.ledger.expect(&metav1.ObjectMeta{UID: "deleted", ResourceVersion: "7"})
		if second, third := c.ledger.catchUp(t.Context(), c.API), c.ledger.catchUp(t.Context(), c.API); first != nil || second == nil || third != nil {
			t.Errorf("%v, %v, %v", first, second, third)
		}
	})
}

// TestTurnIsGivenOnce: a volume does not take the last turn that another one has just taken.
func TestTurnIsGivenOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newLaggingCluster(rand.New(rand.NewPCG(1, 1)))
		c.Settings.ImageTag, c.Settings.UpdatesAtOnce = "next", 2
		turns := 0
		for i := range 5 {
			b := newBench(t)
			b.s.Volume.Name, b.s.Volume.UID = fmt.Sprint("v", i), types.UID(fmt.Sprint("uid", i))
			b.serve()
			if err := c.Client.Create(t.Context(), b.s.Volume); err != nil {
				t.Fatal(err)
			}
			c.deliver(b.s.Volume)
			plan, err := c.decideAndRecord(t.Context(), b.s)
			if err != nil && !errors.Is(err, errAnswerLost) {
				t.Fatal(err)
			}
			if plan.Turn {
				turns++
			}
		}
		if <-time.After(time.Minute); turns != 2 {
			t.Errorf("%d volumes have a turn", turns)
		}
	})
}
