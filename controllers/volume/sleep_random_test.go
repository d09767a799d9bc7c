package volume

import (
	"fmt"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/members"
	"github.com/cask-storage/cask/internal/sys/seedtest"
	"github.com/cask-storage/cask/pkg/quorum"
)

// sleepSimulation adds a slow operator, pods that take time to stop, and drains that delete their node.
type sleepSimulation struct {
	*simulation
	nodes   int            // made
	drainOf map[string]int // ticks until a node is deleted, once its drain has ended; -1 before
	seen    map[string]int // disturbances, by kind and phase
}

func newSleepSimulation(t *testing.T, seed uint64, seen map[string]int) *sleepSimulation {
	s := &sleepSimulation{simulation: newSimulation(t, seed), nodes: 10, drainOf: map[string]int{}, seen: seen}
	s.s.Volume.CreationTimestamp = metav1.NewTime(s.s.Now)
	s.s.Volume.Spec.SleepAfter = &metav1.Duration{Duration: v1alpha1.MinSleepAfter}
	return s
}

func (s *sleepSimulation) tick() {
	s.s.Now = s.s.Now.Add(5 * time.Second)
	s.collect(func(string) bool { return s.rng.IntN(2) == 0 })
	s.schedule()
	if d, ok := s.s.Deployments[resources.TargetName("pvc-1")]; ok && d.DeletionTimestamp == nil {
		s.runTarget()
	}
	for range s.rng.IntN(4) {
		before := s.s.Volume.Status.SleepPhase()
		plan, _ := s.pass()
		s.checkPlan(plan, before)
	}
	for i, c := range s.s.Volume.Status.Conditions { // the operator stamps them with the real clock
		if c.LastTransitionTime.After(s.s.Now) {
			s.s.Volume.Status.Conditions[i].LastTransitionTime.Time = s.s.Now
		}
	}
	s.drainNodes()
	s.release()
}

func (s *sleepSimulation) runTarget() {
	s.target()
	st := &s.s.Volume.Status
	healthy := metav1.Condition{Type: v1alpha1.ConditionHealthy, Status: metav1.ConditionFalse, Reason: "ReplicaOffline"}
	if st.State == v1alpha1.VolumeHealthy {
		healthy = members.AllInSync()
	}
	meta.SetStatusCondition(&st.Conditions, healthy)
	if members.Writes(s.s.Volume) {
		s.s.neighbors.snapshots = nil // taken
	}
}

func (s *sleepSimulation) checkPlan(plan Plan, before string) {
	v := s.s.Volume
	if phase := v.Status.SleepPhase(); phase != before {
		s.say("%s: %s", phase, v.Status.Sleep.Reason)
	}
	for _, o := range plan.stop {
		_, hasTarget := s.s.Deployments[resources.TargetName("pvc-1")]
		switch {
		case v.InUse() || len(s.s.neighbors.snapshots) > 0:
			s.fail("%s is stopped while the volume is needed", o.GetName())
		case o.GetLabels()[v1alpha1.LabelRole] == v1alpha1.RoleReplica && hasTarget:
			s.fail("%s is stopped before the target", o.GetName())
		}
	}
	for _, id := range v.Status.Voters {
		if has, known := s.has[id]; v.Status.Asleep() && known && has != s.written {
			s.fail("the volume sleeps, and %s has %d of %d writes", id, has, s.written)
		}
	}
}

// drainNodes evicts what it may. A drain ends when the pods and the guard are gone.
func (s *sleepSimulation) drainNodes() {
	for _, n := range slices.Clone(s.s.Nodes) {
		left, drained := s.drainOf[n.Name]
		switch {
		case !drained:
		case left > 0:
			s.drainOf[n.Name]--
		case left == 0:
			s.deleteNode(n.Name)
		case s.evictAll(n.Name) && !s.guarded(n.Name):
			s.say("the drain of %s ends", n.Name)
			s.drainOf[n.Name] = s.rng.IntN(8)
		}
	}
}

func (s *sleepSimulation) evictAll(node string) (empty bool) {
	for _, pod := range slices.Clone(s.s.Pods) {
		if pod.Spec.NodeName == node && len(pod.Finalizers) == 0 && (s.s.Budget == nil || evictable(s.s.Budget, s.s.Pods, pod.Name)) {
			s.say("%s is evicted", pod.Name)
			s.s.Pods = slices.DeleteFunc(s.s.Pods, func(p corev1.Pod) bool { return p.Name == pod.Name })
		}
	}
	return !slices.ContainsFunc(s.s.Pods, func(p corev1.Pod) bool { return p.Spec.NodeName == node })
}

// deleteNode removes a node with its data, and checks that the rest can serve all writes.
func (s *sleepSimulation) deleteNode(node string) {
	s.say("%s is deleted", node)
	delete(s.drainOf, node)
	s.off[node] = true
	s.s.Nodes = slices.DeleteFunc(s.s.Nodes, func(n corev1.Node) bool { return n.Name == node })
	s.s.Pods = slices.DeleteFunc(s.s.Pods, func(p corev1.Pod) bool { return p.Spec.NodeName == node })
	exists := func(id quorum.ReplicaID) bool { return (&pass{State: s.s}).node(s.nodeOf(string(id))) != nil }
	if sys, err := members.Quorum(s.s.Volume).System(); s.s.Volume.DeletionTimestamp == nil && (err != nil || !sys.Recover(exists)) {
		s.fail("the volume cannot be served without %s", node)
	}
}

func (s *sleepSimulation) disturb() {
	v, node := s.s.Volume, s.s.Nodes[s.rng.IntN(len(s.s.Nodes))].Name
	if s.rng.IntN(2) == 0 {
		node = v.Status.Replicas[s.rng.IntN(len(v.Status.Replicas))].Node
	}
	_, drained := s.drainOf[node]
	kind := []string{"attach", "detach", "detach", "snapshot", "failure", "recovery", "drain"}[s.rng.IntN(7)]
	switch {
	case kind == "attach":
		s.attach(node)
		v.Generation++
	case kind == "detach" && v.InUse():
		v.Spec.Attachment = nil
		v.Generation++
	case kind == "snapshot":
		s.s.neighbors.snapshots = []v1alpha1.Snapshot{{}}
	case kind == "failure" && !drained && !slices.ContainsFunc(s.s.Nodes, func(n corev1.Node) bool { return s.off[n.Name] }) && !s.off[node]:
		s.off[node] = true
		s.ready(node)
	case kind == "recovery":
		s.recoverNodes()
	case kind == "drain" && !drained && !s.off[node] && len(s.drainOf) < 2:
		s.nodes++
		s.grow(fmt.Sprint("node", s.nodes))
		s.cordon(node, 0)
		s.drainOf[node] = -1
	default:
		return
	}
	s.say("%s, %s", kind, node)
	s.seen[kind+" while "+v.Status.SleepPhase()]++
}

func (s *sleepSimulation) recoverNodes() {
	for _, n := range s.s.Nodes {
		s.off[n.Name] = false
		s.ready(n.Name)
	}
}

func (s *sleepSimulation) await(what string, done func() bool) {
	for range 400 {
		if s.tick(); done() {
			return
		}
	}
	s.fail("%s; %+v", what, s.s.Volume.Status.Sleep)
}

// TestSleepAmidEverything: attachments, snapshots, lost nodes, drains and a deletion come in every
// phase. Nothing that is needed stops, no drain takes the data, and the volume sleeps and wakes again.
func TestSleepAmidEverything(t *testing.T) {
	first, seeds, seen := seedtest.Choose(t), uint64(300), map[string]int{}
	if testing.Short() {
		seeds = 60
	}
	for seed := range seeds {
		s := newSleepSimulation(t, first+seed, seen)
		v := s.s.Volume
		for range 40 {
			s.disturb()
			for range 1 + s.rng.IntN(1<<s.rng.IntN(5)) {
				s.tick()
			}
		}
		s.recoverNodes()
		v.Spec.Attachment = nil
		s.await("the volume does not sleep", func() bool {
			return len(s.drainOf) == 0 && v.Status.Asleep() && v.Status.Sleep.Reason == "" && len(s.s.Pods)+len(s.s.Deployments) == 0 &&
				meta.IsStatusConditionTrue(v.Status.Conditions, v1alpha1.ConditionHealthy)
		})
		s.attach("node0")
		written := s.written
		s.await("the volume does not wake", func() bool { return v.Status.Awake() && s.written > written })
		v.Spec.Attachment = nil
		s.deleteIn([]string{v1alpha1.PhaseFallingAsleep, v1alpha1.PhaseAsleep, v1alpha1.PhaseWaking}[seed%3])
	}
	for _, kind := range []string{"attach", "snapshot", "failure", "drain"} {
		for _, phase := range []string{v1alpha1.PhaseFallingAsleep, v1alpha1.PhaseAsleep, v1alpha1.PhaseWaking} {
			if seen[kind+" while "+phase] == 0 {
				t.Errorf("no %s came while the phase was %s", kind, phase)
			}
		}
	}
}

// deleteIn deletes the volume in a phase, and checks that its extents go only after its pods.
func (s *sleepSimulation) deleteIn(phase string) {
	v := s.s.Volume
	s.await("the phase "+phase+" does not come", func() bool {
		if v.Status.Asleep() && phase == v1alpha1.PhaseWaking {
			s.s.neighbors.snapshots = []v1alpha1.Snapshot{{}}
		}
		return v.Status.SleepPhase() == phase || v.Status.Asleep() && phase == v1alpha1.PhaseFallingAsleep
	})
	v.DeletionTimestamp, s.s.neighbors.snapshots = new(metav1.NewTime(s.s.Now)), nil
	s.await("the volume is not deleted", func() bool {
		if _, ok := s.s.Deployments[resources.TargetName("pvc-1")]; !ok {
			s.s.Pods = slices.DeleteFunc(s.s.Pods, func(p corev1.Pod) bool { return p.Labels[v1alpha1.LabelRole] == v1alpha1.RoleTarget })
		}
		if v.Releasing() && len(s.s.Pods)+len(s.s.Deployments) > 0 {
			s.fail("the extents are released under %v", s.deploymentNames())
		}
		for i := range v.Status.Replicas {
			v.Status.Replicas[i].Released = v.Releasing()
		}
		return len(v.Finalizers) == 0
	})
}
