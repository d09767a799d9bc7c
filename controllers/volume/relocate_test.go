package volume

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/members"
)

// requestMove asks for r1 to move to node3. Placement alone would choose node4.
func requestMove(t *testing.T) *bench {
	t.Helper()
	b := serveOnFour(t)
	b.grow("node4")
	b.s.Pools[0].Status.Nodes[4].Available = resource.MustParse("1Ti")
	b.s.Volume.Status.Move = &v1alpha1.VolumeMove{Replica: "r1", Node: "node3", Pool: "pool", Reason: v1alpha1.MoveForBalance, Requested: metav1.NewTime(b.s.Now)}
	return b
}

func (b *bench) expectMoveEnded(failed string) {
	b.Helper()
	if m := b.s.Volume.Status.Move; m.Ended == nil || !strings.Contains(m.Failed, failed) || failed == "" && m.Failed != "" {
		b.Fatalf("the move is %+v, want it ended with %q", m, failed)
	}
	b.condition(v1alpha1.ConditionPlaced, ReasonPlaced)
}

func TestRequestedMove(t *testing.T) {
	b := requestMove(t)
	b.settle()
	b.wantIDs("r0 r1 r2 r3", "")
	st := &b.s.Volume.Status
	if st.Replicas[3].Node != "node3" || !st.Moving() {
		t.Fatalf("the status is %+v", st)
	}
	b.target()
	st.Replicas[0].State = v1alpha1.ReplicaOffline // the old replica waits for all others
	b.settle()
	b.wantIDs("r0 r1 r2 r3", "")
	b.target()
	b.settle()
	b.wantIDs("r0 r2 r3", "r1")
	b.expectMoveEnded("")
	if b.s.needsPlacement() {
		t.Error("the volume still looks for a place")
	}
}

func TestMoveIsRefused(t *testing.T) {
	for failed, change := range map[string]func(*bench){
		"no such replica":       func(b *bench) { b.s.Volume.Status.Move.Replica = "r9" },
		"not in the cluster":    func(b *bench) { b.s.Volume.Status.Move.Node = "nowhere" },
		"already has a replica": func(b *bench) { b.s.Volume.Status.Move.Node = "node2" },
		"none of its pools":     func(b *bench) { b.s.Volume.Status.Move.Pool = "other" },
		"left in pool":          func(b *bench) { b.s.Pools[0].Status.Nodes[3].Available = resource.MustParse("1Mi") },
		"is cordoned":           func(b *bench) { b.s.Nodes[3].Spec.Unschedulable = true },
		"node of its pod":       func(b *bench) { b.attachTo("node1", "a") },
		"zone b needs": func(b *bench) {
			for i, zone := range []string{"a", "b", "c", "a"} {
				b.s.Nodes[i].Labels = map[string]string{corev1.LabelTopologyZone: zone}
			}
		},
		"not healthy": func(b *bench) {
			b.s.Volume.Status.State = v1alpha1.VolumeSuspended
			if b.settle(); !b.s.Volume.Status.Moving() {
				b.Error("the request does not wait")
			}
			b.s.Now = b.s.Now.Add(movePatience)
		},
	} {
		t.Run(failed, func(t *testing.T) {
			b := requestMove(t)
			change(b)
			b.settle()
			b.wantIDs("r0 r1 r2", "")
			b.expectMoveEnded(failed)
		})
	}
}

// TestMoveIsGivenUp: a complete replica never leaves in favor of the unfinished copy.
func TestMoveIsGivenUp(t *testing.T) {
	for name, c := range map[string]struct {
		change           func(*bench)
		staying, leaving string
	}{
		"the copy fails":   {func(b *bench) { b.s.Volume.Status.Replicas[3].State = v1alpha1.ReplicaFailed }, "r0 r1 r2", "r3"},
		"its node is lost": {func(b *bench) { b.s.Nodes[3] = testNode("node3", corev1.ConditionUnknown) }, "r0 r1 r2", "r3"},
		"its node is drained while another is away": {func(b *bench) {
			b.s.Nodes[2], b.s.Nodes[3].Spec.Unschedulable = testNode("node2", corev1.ConditionUnknown), true
		}, "r0 r1 r2", "r3"},
		"another is replaced":              {func(b *bench) { b.s.Volume.Annotations = map[string]string{v1alpha1.AnnotationReplace: "r2"} }, "r0 r1 r3", "r2"},
		"the pod comes to the old replica": {func(b *bench) { b.attachTo("node1", "a") }, "r0 r1 r2", "r3"},
		"more replicas":                    {func(b *bench) { b.s.Volume.Spec.Replicas = 4 }, "r0 r1 r2 r3", ""},
		"fewer replicas":                   {func(b *bench) { b.s.Volume.Spec.Replicas = 2 }, "r0 r1", "r2 r3"},
	} {
		t.Run(name, func(t *testing.T) {
			b := requestMove(t)
			b.settle()
			c.change(b)
			b.settle()
			b.wantIDs(c.staying, c.leaving)
			b.expectMoveEnded(" ")
		})
	}
}

func serveStrict(t *testing.T) *bench {
	t.Helper()
	b := newBench(t)
	spec := &b.s.Volume.Spec
	spec.Locality, spec.Replicas, spec.PreferredNode = v1alpha1.LocalityStrict, 1, "node1"
	b.s.Pools[0].Status.Nodes[1].Available = resource.MustParse("1Mi")
	b.settle()
	b.condition(v1alpha1.ConditionPlaced, ReasonInsufficientCapacity)
	b.s.Pools[0].Status.Nodes[1].Available = resource.MustParse("2Gi")
	b.serve()
	return b
}

func TestStrictReplicaStaysOnItsNode(t *testing.T) {
	for name, change := range map[string]func(*bench){
		"evacuated": func(b *bench) { b.s.Pools[0].Spec.Evacuate = &[]string{"node1"} },
		"removed":   func(b *bench) { b.s.Nodes[1].Name = "other" },
	} {
		t.Run(name, func(t *testing.T) {
			b := serveStrict(t)
			change(b)
			b.settle()
			b.wantIDs("r0", "")
			b.condition(v1alpha1.ConditionPlaced, ReasonMoreReplicasThanNodes)
		})
	}
}

// TestStrictDrain: the only copy goes when that is accepted, and after its pod.
func TestStrictDrain(t *testing.T) {
	b := serveStrict(t)
	expect := func(reason, message string, held bool) {
		t.Helper()
		b.settle()
		b.wantIDs("r0", "")
		c := meta.FindStatusCondition(b.s.Volume.Status.Conditions, v1alpha1.ConditionDrainable)
		if c == nil || c.Reason != reason || !strings.Contains(c.Message, message) || held != (b.s.Budget.Spec.MinAvailable.IntValue() == 1) {
			t.Fatalf("the condition is %+v, and the budget %+v", c, b.s.Budget.Spec)
		}
	}
	b.attachTo("node1", "a")
	b.s.Nodes[1].Spec.Unschedulable = true
	expect(v1alpha1.ReasonNoRoom, v1alpha1.AnnotationAllowPause+"=node1", true)
	b.s.Volume.Annotations = map[string]string{v1alpha1.AnnotationAllowPause: "node1"}
	expect(reasonIOWaits, "has ended", true)
	b.s.Volume.Spec.Attachment = nil
	expect(reasonDrainable, "", false)
}

// The copy of a move must not stand in for the replica of another zone.
func TestGivenUpMoveKeepsZones(t *testing.T) {
	for name, c := range map[string]struct {
		zone     string // of node4
		complete bool
		want     string
	}{
		"unfinished":      {"c", false, "a b c"},
		"complete":        {"c", true, "a b c"},
		"no better place": {"a", true, "a b b"},
	} {
		t.Run(name, func(t *testing.T) {
			b := requestMove(t)
			for i, zone := range []string{"a", "b", "c", "b", c.zone} {
				b.s.Nodes[i].Labels = map[string]string{corev1.LabelTopologyZone: zone}
			}
			if b.settle(); c.complete {
				b.target()
			}
			b.s.Nodes = slices.Delete(b.s.Nodes, 2, 3)
			b.settle()
			b.expectMoveEnded("another replica")
			var zones []string
			for _, r := range b.s.Volume.Status.Replicas {
				if r.Leaving == "" {
					zones = append(zones, r.Zone)
				}
			}
			if got := strings.Join(zones, " "); got != c.want {
				t.Errorf("the replicas are in the zones %q, want %q", got, c.want)
			}
		})
	}
}

// A fourth replica raises the default of minVoters to 3, so the target cannot go on without a voter.
func TestMoveDoesNotStopWrites(t *testing.T) {
	for consistency, leaving := range map[string]string{"all": "r3", "quorum": ""} {
		t.Run(consistency, func(t *testing.T) {
			b := requestMove(t)
			b.s.Volume.Spec.Consistency = consistency
			b.settle()
			b.wantIDs("r0 r1 r2 r3", "")
			b.s.Volume.Status.Replicas[2].State = v1alpha1.ReplicaOffline
			b.settle()
			if _, got := b.ids(); strings.Join(got, " ") != leaving || !members.WritesWithout(b.s.Volume, "r2") {
				t.Errorf("%v leave, and at least %d must vote", got, members.Floor(b.s.Volume))
			}
		})
	}
}

func sleepingMove(t *testing.T) *bench {
	t.Helper()
	b := sleepingBench(t, nil)
	b.grow("node3")
	b.s.Volume.Status.Move = &v1alpha1.VolumeMove{Replica: "r1", Node: "node3", Pool: "pool", Requested: metav1.NewTime(b.s.Now)}
	return b
}

func TestSleepingVolumeMoves(t *testing.T) {
	b := sleepingMove(t)
	b.settle()
	b.wantIDs("r0 r1 r2 r3", "")
	b.wantPhase(v1alpha1.PhaseWaking, "Rebuild")
}

func TestSleepingVolumeRefusesMove(t *testing.T) {
	for failed, change := range map[string]func(*bench){
		"not healthy":          func(b *bench) { b.s.Nodes[2] = testNode("node2", corev1.ConditionUnknown) },
		"no room for its pods": func(b *bench) { b.fill(2) },
		"node2 is cordoned":    func(b *bench) { b.cordon("node2", 0) },
	} {
		t.Run(failed, func(t *testing.T) {
			b := sleepingMove(t)
			change(b)
			b.settle()
			b.s.Now = b.s.Now.Add(movePatience)
			b.settle()
			b.wantIDs("r0 r1 r2", "")
			b.wantPhase(v1alpha1.PhaseAsleep, "")
			b.expectMoveEnded(failed)
		})
	}
}

// Awake, a strict volume could not move its replica either.
func TestSleepingStrictVolumeHoldsDrain(t *testing.T) {
	b := sleepingBench(t, func(b *bench) {
		spec := &b.s.Volume.Spec
		spec.Locality, spec.Replicas, spec.PreferredNode = v1alpha1.LocalityStrict, 1, "node1"
	})
	b.cordon("node1", maxPatience)
	b.settle()
	b.wantPhase(v1alpha1.PhaseAsleep, "")
	if b.condition(v1alpha1.ConditionDrainable, v1alpha1.ReasonNoRoom); !b.guarded("node1") {
		t.Error("the only copy does not hold the drain")
	}
	b.annotate(v1alpha1.AnnotationAllowPause, "node1")
	b.settle()
	b.wantPhase(v1alpha1.PhaseAsleep, "")
	if b.condition(v1alpha1.ConditionDrainable, reasonDrainable); b.guarded("node1") {
		t.Error("the drain waits although the pause is accepted")
	}
}
