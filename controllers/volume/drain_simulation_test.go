package volume

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/members"
	"github.com/cask-storage/cask/pkg/quorum"
)

// simulation plays a cluster around the decisions, in ticks of five seconds: nodes
// that fail, are cordoned and drained; the pods there; the eviction API; and a target that
// changes its voters by the rules of pkg/volume.
type simulation struct {
	*bench
	rng      *rand.Rand
	seed     uint64
	off      map[string]bool // nodes
	drained  map[string]*drainRun
	written  int            // operations that were acknowledged
	has      map[string]int // by replica; -1: empty
	copied   map[string]int // ticks that it has been catching up
	lost     map[string]int // ticks since a voter was in sync
	recovers int            // ticks until the target serves
	pods     int            // made
	log      []string
}

// drainRun is one `kubectl drain`, and what follows it.
type drainRun struct {
	left    []string // pods that it has listed and that are still there
	blocked int      // ticks that it waits although it need not
	reboot  int      // ticks that the node is off afterwards
}

const (
	simCopy    = 6  // ticks that a full copy takes
	simPatient = 25 // ticks that a drain may last while there is room
)

func newSimulation(t *testing.T, seed uint64) *simulation {
	s := &simulation{bench: newBench(t), rng: rand.New(rand.NewPCG(seed, 7)), seed: seed, off: map[string]bool{}, drained: map[string]*drainRun{},
		has: map[string]int{}, copied: map[string]int{}, lost: map[string]int{}}
	s.s.Now = time.Unix(1e9, 0)
	for i := range 1 + s.rng.IntN(3) {
		s.grow(fmt.Sprintf("node%d", 3+i))
	}
	s.s.Volume.Spec.Replicas = int32(1 + s.rng.IntN(3))
	s.serve()
	return s
}

func (s *simulation) say(format string, args ...any) {
	s.log = append(s.log, fmt.Sprintf("%v ", s.s.Now.Sub(time.Unix(1e9, 0)))+fmt.Sprintf(format, args...))
}

func (s *simulation) fail(format string, args ...any) {
	s.Helper()
	st := s.s.Volume.Status
	s.Fatalf("seed %d: %s\n%s\nvoters %v, replicas %+v\nconditions %+v\nbudget %+v", s.seed, fmt.Sprintf(format, args...),
		strings.Join(s.log, "\n"), st.Voters, st.Replicas, st.Conditions, s.s.Budget)
}

// tick lets everyone act once; the operator until it has nothing to do.
func (s *simulation) tick() {
	s.s.Now = s.s.Now.Add(5 * time.Second)
	s.schedule()
	s.target()
	s.settle()
	s.drain()
	s.release()
}

// schedule keeps a pod for each Deployment, as kubelets and controllers do.
func (s *simulation) schedule() {
	s.s.Pods = slices.DeleteFunc(s.s.Pods, func(p corev1.Pod) bool {
		id := p.Labels[v1alpha1.LabelReplica]
		_, wanted := s.s.Deployments["pvc-1-rep-"+id]
		return id != "" && !wanted
	})
	for _, r := range s.s.Volume.Status.Replicas {
		if _, wanted := s.s.Deployments["pvc-1-rep-"+r.ID]; wanted && s.newestOf(r.ID) == nil {
			s.pods++
			s.pod(fmt.Sprintf("rep-%s-%d", r.ID, s.pods), "", v1alpha1.RoleReplica, r.ID)
			s.s.Pods[len(s.s.Pods)-1].Status.Conditions = nil
		}
	}
	for i := range s.s.Pods {
		s.run(&s.s.Pods[i])
	}
	for name, d := range s.s.Deployments {
		d.Status = appsv1.DeploymentStatus{}
		if _, id, _ := strings.Cut(name, "-rep-"); id == "" || s.up(id) {
			d = s.rolled(d)
		}
		s.s.Deployments[name] = d
	}
}

func (s *simulation) newestOf(id string) *corev1.Pod {
	return (&pass{State: s.s}).newest(v1alpha1.RoleReplica, id)
}

// run starts a pod on its node, if that takes it, and says whether it is ready.
func (s *simulation) run(p *corev1.Pod) {
	if p.Spec.NodeName == "" {
		node := s.nodeOf(p.Labels[v1alpha1.LabelReplica])
		tolerates := slices.ContainsFunc(p.Spec.Tolerations, func(t corev1.Toleration) bool { return t.Key == corev1.TaintNodeUnschedulable })
		if s.off[node] || s.node(node).Spec.Unschedulable && !tolerates {
			return
		}
		p.Spec.NodeName = node
	}
	ready := corev1.ConditionTrue
	if s.off[p.Spec.NodeName] {
		ready = corev1.ConditionFalse
	}
	if len(p.Status.Conditions) == 0 || p.Status.Conditions[0].Status != ready {
		p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: ready, LastTransitionTime: metav1.NewTime(s.s.Now)}}
	}
}

func (s *simulation) nodeOf(id string) string {
	for _, r := range s.s.Volume.Status.Replicas {
		if r.ID == id {
			return r.Node
		}
	}
	return ""
}

// up reports whether a replica runs.
func (s *simulation) up(id string) bool {
	p := s.newestOf(id)
	return p != nil && podReady(p)
}

// current reports whether a replica runs and has all that was acknowledged.
func (s *simulation) current(id string) bool { return s.up(id) && s.has[id] == s.written }

// target does what the volume's target does, and reports it.
func (s *simulation) target() {
	st := &s.s.Volume.Status
	i := slices.IndexFunc(s.s.Pods, func(p corev1.Pod) bool { return p.Labels[v1alpha1.LabelRole] == v1alpha1.RoleTarget })
	if i < 0 || s.off[s.s.Pods[i].Spec.NodeName] {
		s.moveTarget(i)
		return
	}
	sys, err := members.Quorum(s.s.Volume).System()
	if err != nil {
		s.fail("%v", err)
	}
	if s.recovers > 0 && !sys.Recover(func(id quorum.ReplicaID) bool { return s.up(string(id)) }) {
		s.report(false)
		return
	}
	if s.recovers = max(0, s.recovers-1); s.recovers > 0 {
		return
	}
	if !slices.ContainsFunc(st.Voters, s.current) && sys.Recover(func(id quorum.ReplicaID) bool { return s.up(string(id)) }) {
		s.fail("acknowledged writes are lost")
	}
	for _, r := range st.Replicas {
		s.copy(r.ID)
	}
	s.vote()
	s.report(s.writes(st.Voters, ""))
}

// moveTarget starts the target on another node.
func (s *simulation) moveTarget(i int) {
	if i >= 0 {
		s.s.Pods = slices.Delete(s.s.Pods, i, i+1)
	}
	s.report(false)
	for _, n := range s.s.Nodes {
		if !s.off[n.Name] && !n.Spec.Unschedulable {
			s.pods++
			s.recovers = 2
			s.pod(fmt.Sprintf("ctrl-%d", s.pods), n.Name, v1alpha1.RoleTarget, "")
			s.s.Volume.Status.Target.Pod, s.s.Volume.Status.Target.Node = s.s.Pods[len(s.s.Pods)-1].Name, n.Name
			return
		}
	}
}

// copy brings a replica that is behind nearer to the others.
func (s *simulation) copy(id string) {
	if _, known := s.has[id]; !known {
		s.has[id] = -1
		if slices.Contains(s.s.Volume.Status.Voters, id) { // from the beginning
			s.has[id] = s.written
		}
	}
	source := slices.ContainsFunc(s.s.Volume.Status.Voters, s.current)
	if !s.up(id) || !source || s.current(id) {
		s.copied[id] = 0
		return
	}
	if s.copied[id]++; s.has[id] >= 0 || s.copied[id] >= simCopy {
		s.has[id] = s.written
	}
}

// writes reports whether voters, without one, are a write quorum: more than half.
func (s *simulation) writes(voters []string, without string) bool {
	n := 0
	for _, id := range voters {
		if id != without && s.current(id) {
			n++
		}
	}
	return n > len(voters)/2
}

// vote takes one step towards the replicas that stay.
func (s *simulation) vote() {
	st := &s.s.Volume.Status
	floor := members.Floor(s.s.Volume)
	for _, id := range st.Voters {
		if s.lost[id]++; s.current(id) {
			s.lost[id] = 0
		}
	}
	for _, r := range st.Replicas {
		votes := members.Votes(st, r)
		rest := slices.DeleteFunc(slices.Clone(st.Voters), func(id string) bool { return id == r.ID })
		switch {
		case !votes && r.Leaving == "" && s.current(r.ID) && s.writes(st.Voters, ""):
			st.Voters = slices.Sorted(slices.Values(append(rest, r.ID)))
			return
		case votes && len(st.Voters) > floor && s.writes(rest, "") && (r.Leaving != "" && s.writes(st.Voters, "") || s.lost[r.ID] > 1):
			st.Voters = rest
			return
		}
	}
}

// report writes the target's part of the status.
func (s *simulation) report(serving bool) {
	st := &s.s.Volume.Status
	whole := true
	for i := range st.Replicas {
		r := &st.Replicas[i]
		switch {
		case !s.up(r.ID):
			r.State = v1alpha1.ReplicaOffline
		case s.current(r.ID):
			r.State = v1alpha1.ReplicaInSync
		default:
			r.State = v1alpha1.ReplicaRebuilding
		}
		whole = whole && (r.Leaving != "" || r.State == v1alpha1.ReplicaInSync)
	}
	c := metav1.Condition{Type: v1alpha1.ConditionServing, Status: metav1.ConditionFalse, Reason: "NoQuorum", LastTransitionTime: metav1.NewTime(s.s.Now)}
	st.State = v1alpha1.VolumeSuspended
	if serving {
		c.Status, c.Reason, st.State = metav1.ConditionTrue, "Serving", v1alpha1.VolumeDegraded
		if whole {
			st.State = v1alpha1.VolumeHealthy
		}
		s.write()
	}
	meta.SetStatusCondition(&st.Conditions, c)
}

// write is an operation of the application's.
func (s *simulation) write() {
	if s.s.Volume.Spec.Attachment == nil {
		return
	}
	now := slices.DeleteFunc(slices.Clone(s.s.Volume.Status.Replicas), func(r v1alpha1.VolumeReplica) bool { return !s.current(r.ID) })
	s.written++
	for _, r := range now {
		s.has[r.ID] = s.written
	}
}

// release is the IO containers' part.
func (s *simulation) release() {
	for i := range s.s.Volume.Status.Replicas {
		if r := &s.s.Volume.Status.Replicas[i]; r.Releasing && !s.off[r.Node] {
			r.Released = true
		}
	}
}
