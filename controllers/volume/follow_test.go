package volume

import (
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/moves"
)

// serveOnFour has replicas on node0 to node2, the target on node0, and an empty node3.
func serveOnFour(t *testing.T) *bench {
	t.Helper()
	b := newBench(t)
	b.s.Now = time.Unix(1e9, 0)
	b.serve()
	b.grow("node3")
	return b
}

func (b *bench) attachTo(node, id string) {
	b.s.Volume.Spec.Attachment = &v1alpha1.VolumeAttachment{Node: node, ID: id}
}

// expectTargetMoves settles, and checks how often the target was moved so far and why it is not there.
func (b *bench) expectTargetMoves(want int, message string) {
	b.Helper()
	b.settle()
	got := len(slices.DeleteFunc(slices.Clone(b.events), func(e Event) bool { return e.Reason != "TargetMoves" }))
	at := b.s.Volume.Status.Locality
	if got != want || at != nil && (!strings.Contains(at.Message, message) || message == "" && at.Message != "") {
		b.Fatalf("%d moves with %+v, want %d with %q", got, at, want, message)
	}
}

// finishHandover has the new target serve on a node.
func (b *bench) finishHandover(node string) {
	st := &b.s.Volume.Status
	st.Target.Pod, st.Target.Node = st.Target.Pod+"+", node
	b.pod(st.Target.Pod, node, v1alpha1.RoleTarget, "")
}

func TestTargetFollows(t *testing.T) {
	b := serveOnFour(t)
	b.attachTo("node0", "a")
	b.expectTargetMoves(0, "")

	b.attachTo("node3", "b")
	b.expectTargetMoves(1, "starting")
	d := b.s.Deployments[targetName]
	if resources.PreferredNode(&d) != "node3" || resources.Predecessor(&d) != "ctrl" {
		t.Fatalf("the new target prefers %q and follows %q", resources.PreferredNode(&d), resources.Predecessor(&d))
	}
	b.expectStrategy(appsv1.RollingUpdateDeploymentStrategyType)

	b.attachTo("node1", "c") // one handover at a time
	b.expectTargetMoves(1, "recovers")
	b.finishHandover("node3")
	b.expectTargetMoves(2, "starting")
	b.finishHandover("node1")
	b.expectTargetMoves(2, "")
	b.expectStrategy(appsv1.RecreateDeploymentStrategyType)
}

func TestTargetTriesOnceForEachAttachment(t *testing.T) {
	b := serveOnFour(t)
	b.s.Volume.Spec.Locality = v1alpha1.LocalityReplica
	b.attachTo("node3", "a")
	b.expectTargetMoves(1, "starting")
	b.finishHandover("node1") // node3 is full
	b.expectTargetMoves(1, "another node")
	b.s.Now = b.s.Now.Add(time.Hour)
	b.expectTargetMoves(1, "another node")
	b.attachTo("node3", "b")
	b.expectTargetMoves(2, "starting")
}

func TestNewTargetPrefersTheAttachedNode(t *testing.T) {
	b := serveOnFour(t)
	delete(b.s.Deployments, targetName)
	b.attachTo("node3", "a")
	b.settle()
	if d := b.s.Deployments[targetName]; resources.PreferredNode(&d) != "node3" || !resources.IsPlacedFor(&d, "a") || resources.Predecessor(&d) != "" {
		t.Errorf("the template is %+v", d.Spec.Template)
	}
}

func TestFirstTargetFollows(t *testing.T) {
	for node, want := range map[string]int{"node1": 0, "node2": 1} {
		b := newBench(t)
		b.s.Volume.Spec.PreferredNode = "node1"
		b.settle()
		b.attachTo(node, "a")
		b.expectTargetMoves(want, "")
		b.expectStrategy(appsv1.RecreateDeploymentStrategyType)
	}
}

func TestTargetStays(t *testing.T) {
	for message, change := range map[string]func(*bench){
		"":                     func(b *bench) { b.s.Volume.Spec.Locality = v1alpha1.LocalityNone },
		"is cordoned":          func(b *bench) { b.s.Nodes[3].Spec.Unschedulable = true },
		"short of pod slots":   func(b *bench) { b.fill(3) },
		"has the taint":        func(b *bench) { b.s.Nodes[3].Spec.Taints = []corev1.Taint{{Key: "gpu", Effect: "NoSchedule"}} },
		"a replica is lost":    func(b *bench) { b.s.Nodes[2] = testNode("node2", corev1.ConditionUnknown) },
		"not in zone a":        func(b *bench) { b.s.Volume.Spec.Zones, b.s.Volume.Status.LocalZone = zonesLocal, "a" },
		"recovers":             func(b *bench) { b.s.Volume.Status.State = v1alpha1.VolumeSuspended },
		"volume recovers":      func(b *bench) { b.s.Volume.Status.Replicas[1].State = v1alpha1.ReplicaRebuilding },
		"while the volume rec": func(b *bench) { b.s.Volume.Spec.Consistency, b.s.Nodes[2].Spec.Unschedulable = "one", true },
	} {
		t.Run(message, func(t *testing.T) {
			b := serveOnFour(t)
			change(b)
			b.attachTo("node3", "a")
			b.expectTargetMoves(0, message)
		})
	}
}

// A drain is the usual reason for a pod to move.
func TestTargetFollowsFromDrainedNode(t *testing.T) {
	b := serveOnFour(t)
	b.s.Nodes[2].Spec.Unschedulable = true
	b.s.Volume.Status.State, b.s.Volume.Status.Replicas[2].State = v1alpha1.VolumeDegraded, v1alpha1.ReplicaOffline
	b.attachTo("node3", "a")
	b.expectTargetMoves(1, "starting")
}

func TestTargetFollowsLateOnlyOnRequest(t *testing.T) {
	for name, delay := range map[string]func(*bench){
		"failover": func(b *bench) {
			b.grow("node4")
			b.attachTo("node4", "before")
			b.s.Volume.Status.Target.Node = "node4"
			b.settle()
			b.s.Nodes[4], b.s.Volume.Spec.Attachment, b.s.Volume.Status.Target.Node = testNode("node4", corev1.ConditionUnknown), nil, "node0"
			b.settle()
			b.attachTo("node3", "a")
		},
		"cordon": func(b *bench) {
			b.s.Nodes[3].Spec.Unschedulable = true
			b.attachTo("node3", "a")
			b.settle()
			b.s.Now, b.s.Nodes[3].Spec.Unschedulable = b.s.Now.Add(attachWindow), false
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := serveOnFour(t)
			delay(b)
			b.expectTargetMoves(0, "next attach")
			b.s.Volume.Spec.Locality = v1alpha1.LocalityReplica
			b.expectTargetMoves(0, "10 minutes")
			b.s.Now, b.s.Volume.Spec.Locality = b.s.Now.Add(moves.FollowAfter), ""
			b.expectTargetMoves(0, "next attach")
			b.s.Volume.Spec.Locality = v1alpha1.LocalityReplica
			b.expectTargetMoves(1, "starting")
		})
	}
}

// A move must not bring a release to a volume whose updates are paused.
func TestOutdatedTargetStays(t *testing.T) {
	b := serveOnFour(t)
	b.settings.ImageTag, b.settings.UpdatesAtOnce = "next", 0
	b.attachTo("node3", "a")
	b.expectTargetMoves(0, "updated first")
	b.expectStrategy(appsv1.RecreateDeploymentStrategyType)
}

// Neither the attached node nor the room on it starts a pass.
func TestTargetLooksAgainSoonAfterAttach(t *testing.T) {
	for message, block := range map[string]func(*bench){
		"is cordoned":        func(b *bench) { b.cordon("node3", 0) },
		"short of pod slots": func(b *bench) { b.fill(3) },
	} {
		b := serveOnFour(t)
		block(b)
		b.attachTo("node3", "a")
		b.expectTargetMoves(0, message)
		if plan, _ := b.pass(); plan.Again == 0 || plan.Again > attachWindow/4 {
			t.Errorf("%s: the next pass is in %v", message, plan.Again)
		}
		b.s.Now = b.s.Now.Add(attachWindow)
		if plan, _ := b.pass(); plan.Again != 0 {
			t.Errorf("%s: too late for a move, the next pass is in %v", message, plan.Again)
		}
	}
}

// A volume of an earlier release has no status.locality. Its target restarts once, in its turn.
func TestUpgradeMovesAttachedTargetOnce(t *testing.T) {
	b := serveOnFour(t)
	b.attachTo("node3", "a")
	b.settings.ImageTag = "next"
	b.expectTargetMoves(0, "starting")
	b.finishHandover("node1")
	b.expectTargetMoves(0, "another node")
}

// A target that is replaced while the attached node is closed has had no attempt.
func TestTargetReturnsAfterUpdateDuringCordon(t *testing.T) {
	for locality, want := range map[string]int{v1alpha1.LocalityReplica: 1, v1alpha1.LocalityTarget: 0} {
		b := serveOnFour(t)
		b.s.Volume.Spec.Locality = locality
		b.attachTo("node3", "a")
		b.cordon("node3", 0)
		b.settings.ImageTag = "next"
		b.settle()
		b.finishHandover("node1")
		b.settle()
		b.s.Now = b.s.Now.Add(moves.FollowAfter)
		b.uncordon("node3")
		b.expectTargetMoves(want, "target")
	}
}
