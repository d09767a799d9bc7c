package nodefailure

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// Kubernetes 1.34's defaults, from the sources named at each function that uses them.
const (
	renewEvery    = 10 * time.Second
	monitorGrace  = 50 * time.Second
	evictAfter    = 300 * time.Second
	quarantine    = 40 * time.Second
	forceDetach   = 6 * time.Minute
	startPod      = 2 * time.Second // image there, volumes mounted
	recoverTarget = 3 * time.Second // promises, tail, lease
)

// machine is a node as it really is.
type machine struct {
	name    string
	on      bool // has power
	cut     bool // from the API server
	mute    bool // its kubelet hangs
	alone   bool // from everything
	phase   time.Duration
	renewed time.Time
	runs    map[types.UID]*corev1.Pod // whose containers run there
	mounted map[string]string         // Volume to the attachment it was mounted by
}

func (m *machine) online() bool { return m.on && !m.cut && !m.alone }

// server is a target's process.
type server struct {
	volume  string
	at      *machine
	epoch   int64
	admits  string
	writers []string
}

// cluster is a model of Kubernetes' controllers around one operator. A step is a second.
type cluster struct {
	*rand.Rand
	start, now time.Time
	down       bool // the API server
	machines   []*machine
	nodes      map[string]*corev1.Node // what the API server has of them
	pods       []*corev1.Pod
	volumes    []*v1alpha1.Volume
	pvs        []corev1.PersistentVolume
	attached   []*storagev1.VolumeAttachment
	apps       []*corev1.Pod // what the controllers of workloads make pods of
	targets    []*server
	inUse      map[string][]corev1.UniqueVolumeName // as the attach/detach controller knows it
	asked      map[types.UID]time.Time              // since when a volume is to be detached
	gone       map[string]time.Time                 // removed nodes
	ids        int
	since      map[types.UID]time.Time // pods as they are, for what takes time
	memory     memory
	recalled   map[string]time.Time
	blind      func(*State)    // what the operator does not see
	replaced   map[string]bool // IDs of writers whose pods the operator has deleted
	broken     []string        // invariants that did not hold
}

func newCluster(seed uint64, nodes, apps int) *cluster {
	c := &cluster{Rand: rand.New(rand.NewPCG(seed, 1)), start: now, now: now, nodes: map[string]*corev1.Node{}, inUse: map[string][]corev1.UniqueVolumeName{},
		asked: map[types.UID]time.Time{}, gone: map[string]time.Time{}, since: map[types.UID]time.Time{}, recalled: map[string]time.Time{}}
	for i := range nodes {
		m := &machine{name: fmt.Sprintf("n%d", i), on: true, phase: time.Duration(c.IntN(10)) * time.Second, runs: map[types.UID]*corev1.Pod{}, mounted: map[string]string{}}
		c.machines = append(c.machines, m)
		c.nodes[m.name] = c.register(m)
	}
	for i := range apps {
		app := pod(fmt.Sprintf("app%d", i))
		for j := range 1 + c.IntN(2) {
			name := fmt.Sprintf("v%d%d", i, j)
			c.addVolume(name)
			mount(app, name, corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "claim-" + name}})
		}
		if i%3 == 2 {
			mount(app, "files", corev1.VolumeSource{NFS: &corev1.NFSVolumeSource{Server: "files"}})
		}
		c.apps = append(c.apps, app)
	}
	c.apps = append(c.apps, pod("queue")) // runs once, and has no storage
	return c
}

func (c *cluster) id() types.UID { c.ids++; return types.UID(fmt.Sprint("u", c.ids)) }

func (c *cluster) register(m *machine) *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: m.name, UID: c.id()}}
	n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Time{Time: c.now}}}
	m.renewed = c.now
	return n
}

func (c *cluster) addVolume(name string) {
	v := volume(name)
	v.Spec.Attachment, v.Status = nil, v1alpha1.VolumeStatus{Epoch: 1, Voters: v.Status.Voters}
	for i, at := range c.Perm(len(c.machines))[:3] {
		v.Status.Replicas = append(v.Status.Replicas, v1alpha1.VolumeReplica{ID: v.Status.Voters[i], Node: c.machines[at].name})
	}
	c.volumes = append(c.volumes, v)
	c.pvs = append(c.pvs, persistent(name, name))
	target := corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: v1alpha1.Namespace, Name: name + "-ctrl",
		Labels: map[string]string{v1alpha1.LabelRole: v1alpha1.RoleTarget, v1alpha1.LabelVolume: name}}}
	c.apps = append(c.apps, &target)
}

func (c *cluster) machine(name string) *machine {
	i := slices.IndexFunc(c.machines, func(m *machine) bool { return m.name == name })
	return c.machines[i]
}

func (c *cluster) volume(name string) *v1alpha1.Volume {
	i := slices.IndexFunc(c.volumes, func(v *v1alpha1.Volume) bool { return v.Name == name })
	return c.volumes[i]
}

func volumesOf(p *corev1.Pod) (names []string) {
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim != nil {
			names = append(names, v.Name)
		}
	}
	return names
}

// step lets a second pass.
func (c *cluster) step() {
	c.now = c.now.Add(time.Second)
	for _, m := range c.machines {
		if !m.on {
			clear(m.runs)
			clear(m.mounted)
		}
	}
	if !c.down {
		for _, m := range c.machines {
			if m.online() && !m.mute && c.nodes[m.name] != nil {
				c.kubelet(m)
			}
		}
		for _, controller := range []func(){c.lifecycle, c.collect, c.workloads, c.schedule, c.attachDetach, c.driver} {
			controller()
		}
	}
	c.serve()
	if !c.down {
		c.operate()
	}
	c.writers()
}

// kubelet renews its lease, reports, ends pods and starts them (pkg/kubelet).
func (c *cluster) kubelet(m *machine) {
	n := c.nodes[m.name]
	if c.now.Sub(c.start)%renewEvery == m.phase {
		m.renewed = c.now
	}
	if !isReady(n) {
		n.Status.Conditions[0] = corev1.NodeCondition{Type: corev1.NodeReady, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Time{Time: c.now}}
		n.Spec.Taints = nil
	}
	c.endFailedWriters(m)
	for uid, p := range m.runs {
		if !slices.Contains(c.pods, p) || p.DeletionTimestamp != nil {
			delete(m.runs, uid)
			c.pods = slices.DeleteFunc(c.pods, func(o *corev1.Pod) bool { return o == p })
		}
	}
	for _, p := range slices.Clone(c.pods) {
		switch {
		case p.Spec.NodeName != m.name || m.runs[p.UID] != nil:
		case p.DeletionTimestamp != nil:
			c.pods = slices.DeleteFunc(c.pods, func(o *corev1.Pod) bool { return o == p })
		case c.mount(m, p):
			m.runs[p.UID] = p
		}
	}
	n.Status.VolumesInUse = nil
	for name := range m.mounted {
		if c.unused(m, name) {
			delete(m.mounted, name)
		} else {
			n.Status.VolumesInUse = append(n.Status.VolumesInUse, unique(name))
		}
	}
}

func unique(volume string) corev1.UniqueVolumeName {
	return corev1.UniqueVolumeName("kubernetes.io/csi/csi.cask.storage^" + volume)
}

// unused reports whether no pod on the machine has the volume any more.
func (c *cluster) unused(m *machine, volume string) bool {
	return !slices.ContainsFunc(c.pods, func(p *corev1.Pod) bool { return p.Spec.NodeName == m.name && slices.Contains(volumesOf(p), volume) })
}

// mount reports whether all that the pod needs is there.
func (c *cluster) mount(m *machine, p *corev1.Pod) bool {
	for _, name := range volumesOf(p) {
		a, id := c.attachment(name, m.name), c.admittedID(name, m.name)
		stale := name == manyWriters && m.mounted[name] != "" && m.mounted[name] != id
		if a == nil || a.Spec.NodeName != m.name || !a.Status.Attached || id == "" || stale {
			c.since[p.UID] = c.now
			return false
		}
	}
	if c.now.Sub(c.since[p.UID]) < startPod {
		return false
	}
	for _, name := range volumesOf(p) {
		m.mounted[name] = c.admittedID(name, m.name)
	}
	return true
}

// attachment is the one that a node has, or must wait for.
func (c *cluster) attachment(volume, node string) *storagev1.VolumeAttachment {
	i := slices.IndexFunc(c.attached, func(a *storagev1.VolumeAttachment) bool {
		return *a.Spec.Source.PersistentVolumeName == volume && (volume != manyWriters || a.Spec.NodeName == node)
	})
	if i < 0 {
		return nil
	}
	return c.attached[i]
}

// lifecycle notices silent kubelets, and has pods evicted unless it hears of none
// (pkg/controller/nodelifecycle, tainteviction).
func (c *cluster) lifecycle() {
	if c.now.Sub(c.start)%(5*time.Second) != 0 {
		return
	}
	unready := 0
	for _, m := range c.machines {
		n := c.nodes[m.name]
		if n != nil && isReady(n) && c.now.Sub(m.renewed) > monitorGrace {
			n.Status.Conditions[0] = corev1.NodeCondition{Type: corev1.NodeReady, Status: corev1.ConditionUnknown, LastTransitionTime: metav1.Time{Time: c.now}}
		}
		if n != nil && !isReady(n) {
			unready++
		}
	}
	for _, n := range c.nodes {
		if isReady(n) {
			continue
		}
		if unready == len(c.nodes) || len(n.Spec.Taints) == 0 {
			n.Spec.Taints = []corev1.Taint{{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoSchedule}}
		}
		if unready < len(c.nodes) && len(n.Spec.Taints) == 1 {
			n.Spec.Taints = append(n.Spec.Taints, corev1.Taint{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoExecute, TimeAdded: &metav1.Time{Time: c.now}})
		}
		c.evict(n)
	}
}

// evict tells pods to end. Targets tolerate the taint without limit.
func (c *cluster) evict(n *corev1.Node) {
	if len(n.Spec.Taints) < 2 || c.now.Sub(n.Spec.Taints[1].TimeAdded.Time) < evictAfter {
		return
	}
	for _, p := range c.pods {
		if p.Spec.NodeName == n.Name && p.DeletionTimestamp == nil && p.Namespace != v1alpha1.Namespace {
			p.DeletionTimestamp = &metav1.Time{Time: c.now.Add(30 * time.Second)}
		}
	}
}

// collect deletes the pods of removed nodes (pkg/controller/podgc).
func (c *cluster) collect() {
	if c.now.Sub(c.start)%(20*time.Second) == 0 {
		c.pods = slices.DeleteFunc(c.pods, func(p *corev1.Pod) bool {
			at, removed := c.gone[p.Spec.NodeName]
			return removed && c.nodes[p.Spec.NodeName] == nil && c.now.Sub(at) > quarantine
		})
	}
}

// workloads has each app run once: a StatefulSet makes the next pod when the last is gone.
func (c *cluster) workloads() {
	for _, app := range c.apps {
		if !slices.ContainsFunc(c.pods, func(p *corev1.Pod) bool { return p.Name == app.Name }) {
			p := app.DeepCopy()
			p.UID = c.id()
			c.pods = append(c.pods, p)
		}
	}
}

func (c *cluster) schedule() {
	for _, p := range c.pods {
		if p.Spec.NodeName != "" {
			continue
		}
		for _, i := range c.Perm(len(c.machines)) {
			if n := c.nodes[c.machines[i].name]; n != nil && isReady(n) && len(n.Spec.Taints) == 0 {
				p.Spec.NodeName, c.since[p.UID] = n.Name, c.now
				break
			}
		}
	}
}
