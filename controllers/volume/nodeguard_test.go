package volume

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func (b *bench) wantGuards(want ...string) {
	b.Helper()
	g := guardState{now: b.s.Now, nodes: b.s.Nodes, pools: b.s.Pools, volumes: []v1alpha1.Volume{*b.s.Volume}, pods: map[string][]corev1.Pod{"pvc-1": b.s.Pods},
		budgets: map[string]*policyv1.PodDisruptionBudget{"pvc-1": b.s.Budget}, settings: b.settings}
	var got []string
	for i := range g.nodes {
		if g.needsGuard(&g.nodes[i]) {
			got = append(got, g.nodes[i].Name)
		}
	}
	if !slices.Equal(got, want) {
		b.Fatalf("the nodes %v have guards, want %v", got, want)
	}
}

func (b *bench) dropPod(name string) {
	b.s.Pods = slices.DeleteFunc(b.s.Pods, func(p corev1.Pod) bool { return p.Name == name })
}

// TestGuardOfReplicaWithoutPod: the guard is there before the drain, and stays until the data has moved.
func TestGuardOfReplicaWithoutPod(t *testing.T) {
	b := newServing(t, 1)
	b.wantGuards("node0")
	b.cordon("node0", time.Hour)
	b.dropPod("rep-r0")
	b.wantGuards("node0") // the status still says that it serves
	b.settle()
	b.wantGuards("node0")
	b.condition(v1alpha1.ConditionDrainable, reasonIOWaits)
	b.pod("rep-r0", "node0", v1alpha1.RoleReplica, "r0")
	b.settle()
	b.wantGuards("node0", "node1")
	b.target()
	b.settle()
	b.wantGuards("node1")
}

// TestGuardsOfSpareReplicas: they are needed only without a budget, when all pods can be evicted at once.
func TestGuardsOfSpareReplicas(t *testing.T) {
	b := newServing(t, 3)
	b.cordon("node1", time.Hour)
	b.cordon("node2", time.Hour)
	b.settle()
	b.wantGuards("node0")
	b.s.Budget.Spec.MinAvailable.IntVal = 0
	b.wantGuards("node0", "node1", "node2")
	b.s.Budget = nil
	b.wantGuards("node0", "node1", "node2")
	b.dropPod("rep-r1")
	b.wantGuards("node0", "node2")
	b.dropPod("rep-r2")
	b.wantGuards("node0", "node1", "node2")
}

func TestGuardIsRemoved(t *testing.T) {
	b := newServing(t, 1)
	b.s.Volume.Annotations = map[string]string{v1alpha1.AnnotationAllowPause: "node0"}
	b.wantGuards()
	b.s.Volume.Annotations, b.s.Volume.DeletionTimestamp, b.s.Snapshots = nil, new(metav1.Now()), []string{"s"}
	b.settle()
	b.wantGuards("node0")
	b.s.Snapshots = nil
	b.settle()
	b.wantGuards()
}

// TestGuardsBeforeAdoption: node0 has an extent, node1 has not been searched, node2 has none.
func TestGuardsBeforeAdoption(t *testing.T) {
	b := restoredBench(t)
	reports := b.s.Pools[0].Status.Nodes
	reports[1].Search, reports[2].Search.Unlisted = &v1alpha1.ExtentSearch{}, nil
	b.settle()
	b.wantGuards("node0", "node1")
	for _, node := range []string{"node0", "node1", "node2"} {
		b.cordon(node, time.Hour)
	}
	b.settle()
	b.wantGuards("node0", "node1")
	c := meta.FindStatusCondition(b.s.Volume.Status.Conditions, v1alpha1.ConditionDrainable)
	if c == nil || c.Status != metav1.ConditionFalse || !strings.HasSuffix(c.Message, "allow-pause=node0,node1") {
		t.Fatalf("Drainable is %+v", c)
	}
	b.s.Volume.Annotations = map[string]string{v1alpha1.AnnotationAllowPause: "node0,node1"}
	b.settle()
	b.wantGuards()
	b.condition(v1alpha1.ConditionDrainable, reasonDrainable)
}

func (b *bench) disrupt(node string) {
	b.node(node).Spec.Taints = []corev1.Taint{{Key: "karpenter.sh/disrupted", Effect: corev1.TaintEffectNoSchedule}}
}

// TestGuardsUnderKarpenter: Karpenter does not evict a readmitted pod, so no budget holds it.
func TestGuardsUnderKarpenter(t *testing.T) {
	b := newReadmitted(t, (*bench).disrupt, "1", "2")
	for i, node := range []string{"node1", "node2"} {
		pod := &b.s.Pods[2+i]
		if !slices.ContainsFunc(pod.Spec.Tolerations, func(t corev1.Toleration) bool { return t.Key == "karpenter.sh/disrupted" }) {
			t.Fatalf("%s was not readmitted", pod.Name)
		}
		pod.Spec.NodeName = node
	}
	b.s.Volume.Status.State = v1alpha1.VolumeHealthy
	b.wantGuards("node0", "node1", "node2") // the budget does not record yet which replica goes
	b.settle()
	b.wantGuards("node0", "node2")
	b.wantEvictable("rep-r0", false)
	b.condition(v1alpha1.ConditionDrainable, v1alpha1.ReasonNoRoom)
}

// TestGuardsOfReadmittedReplicas: a drain does not see pods that start after it began. If the guards
// left it to the budget, all three nodes could be deleted at once.
func TestGuardsOfReadmittedReplicas(t *testing.T) {
	for name, begin := range map[string]func(*bench, string){
		"kubectl": (*bench).cordonForLong,
		"autoscaler": func(b *bench, node string) {
			b.node(node).Spec.Taints = []corev1.Taint{{Key: "ToBeDeletedByClusterAutoscaler", Effect: corev1.TaintEffectNoSchedule}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newReadmitted(t, begin, "0", "1", "2")
			for i, node := range []string{"node0", "node1", "node2"} {
				b.s.Pods[1+i].Spec.NodeName = node
			}
			b.s.Volume.Status.State = v1alpha1.VolumeHealthy
			b.wantGuards("node0", "node1", "node2")
			b.settle()
			b.wantGuards("node1", "node2")
			if pod := (&pass{State: b.s}).newest(v1alpha1.RoleReplica, "r0"); pod != nil {
				t.Error("r0 runs without a guard, so the target may come to depend on it")
			}
		})
	}
}

// TestGuardAwaitsTargetUnderKarpenter: at the level one, the next target needs the replica.
func TestGuardAwaitsTargetUnderKarpenter(t *testing.T) {
	b := newServing(t, 3)
	b.s.Volume.Status.Level = "one"
	b.disrupt("node0")
	b.settle()
	b.condition(v1alpha1.ConditionDrainable, reasonTargetGoes)
	b.wantGuards("node0", "node1", "node2")
	b.s.Volume.Status.Target.Node, b.s.Pods[3].Spec.NodeName = "node1", "node1"
	b.settle()
	b.wantGuards("node1", "node2")
}

// TestGuardsBeforePoolsReport: a restore brings the Volume first, or an IO container does not start.
func TestGuardsBeforePoolsReport(t *testing.T) {
	b := restoredBench(t)
	b.s.Volume.Annotations = backUp(t, "r0", "node1", 1)
	pools := b.s.Pools
	b.s.Pools = nil
	b.settle()
	b.wantGuards("node1")
	b.s.Pools, pools[0].Status.Nodes = pools, nil
	b.settle()
	b.wantGuards("node0", "node1", "node2")
	for _, n := range b.s.Nodes {
		pools[0].Status.Nodes = append(pools[0].Status.Nodes, v1alpha1.PoolNode{Name: n.Name, Search: &v1alpha1.ExtentSearch{Volumes: []string{"uid"}}})
	}
	b.settle()
	b.wantGuards()
}
