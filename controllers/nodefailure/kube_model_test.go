package nodefailure

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/members"
)

// attachDetach attaches what pods want to have, once it is detached elsewhere
// (pkg/controller/volume/attachdetach/reconciler).
func (c *cluster) attachDetach() {
	for name, n := range c.nodes {
		c.inUse[name] = slices.Clone(n.Status.VolumesInUse)
	}
	var wanted [][2]string // volume and node
	for _, p := range c.pods {
		for _, v := range volumesOf(p) {
			if p.Spec.NodeName != "" {
				wanted = append(wanted, [2]string{v, p.Spec.NodeName})
			}
		}
	}
	for _, a := range c.attached {
		volume, node := *a.Spec.Source.PersistentVolumeName, a.Spec.NodeName
		if slices.Contains(wanted, [2]string{volume, node}) || a.DeletionTimestamp != nil {
			delete(c.asked, a.UID)
			continue
		}
		if c.asked[a.UID].IsZero() {
			c.asked[a.UID] = c.now
		}
		sick := c.nodes[node] == nil || !isReady(c.nodes[node])
		if !slices.Contains(c.inUse[node], unique(volume)) || sick && c.now.Sub(c.asked[a.UID]) > forceDetach {
			a.DeletionTimestamp = &metav1.Time{Time: c.now}
		}
	}
	for _, w := range wanted {
		if volume, node := w[0], w[1]; c.attachment(volume, node) == nil && c.nodes[node] != nil {
			a := attachment(v1alpha1.DriverName, volume, node)
			a.UID = c.id()
			c.attached = append(c.attached, &a)
			c.inUse[node] = append(c.inUse[node], unique(volume)) // assumed, until proven otherwise
		}
	}
}

// driver is Cask's CSI controller: see csi/controller/publish.go.
func (c *cluster) driver() {
	c.attached = slices.DeleteFunc(c.attached, func(a *storagev1.VolumeAttachment) bool {
		v := c.volume(*a.Spec.Source.PersistentVolumeName)
		if v.Name == manyWriters {
			return c.publishWriter(v, a)
		}
		if a.DeletionTimestamp != nil {
			if at := v.Spec.Attachment; at == nil || at.Node == a.Spec.NodeName {
				v.Spec.Attachment, v.Annotations = nil, nil
			}
			return true
		}
		if v.Spec.Attachment == nil && !a.Status.Attached {
			v.Spec.Attachment, v.Annotations = &v1alpha1.VolumeAttachment{Node: a.Spec.NodeName, ID: string(c.id())}, nil
		}
		at := v.Status.Target.Attachment
		a.Status.Attached = a.Status.Attached || v.Spec.Attachment != nil && (at == "" || at == v.Spec.Attachment.ID)
		return false
	})
}

// serve runs the targets: a new one takes over when it reaches enough replicas, and
// each follows the attachment while it reaches the API server.
func (c *cluster) serve() {
	c.targets = slices.DeleteFunc(c.targets, func(s *server) bool {
		return !slices.ContainsFunc(c.apps, func(app *corev1.Pod) bool {
			return c.runs(s.at, app.Name) && app.Labels[v1alpha1.LabelVolume] == s.volume
		})
	})
	for _, m := range c.machines {
		for uid, p := range m.runs {
			name := p.Labels[v1alpha1.LabelVolume]
			if name == "" || c.down || !m.online() {
				continue
			}
			v, mine := c.volume(name), c.target(m, name)
			if mine == nil && c.now.Sub(c.since[uid]) > startPod+recoverTarget && c.enough(m, v) {
				v.Status.Epoch++
				mine = &server{volume: name, at: m, epoch: v.Status.Epoch}
				c.targets = append(c.targets, mine)
			}
			if mine != nil && mine.epoch == v.Status.Epoch {
				if mine.admits = ""; v.Spec.Attachment != nil {
					mine.admits = v.Spec.Attachment.ID
				}
				mine.writers = v.Spec.Writers.Admitted()
				v.Status.Target = v1alpha1.VolumeTarget{Node: m.name, Attachment: mine.admits, Writers: mine.writers}
			}
		}
	}
}

func (c *cluster) runs(m *machine, pod string) bool {
	for _, p := range m.runs {
		if p.Name == pod {
			return true
		}
	}
	return false
}

func (c *cluster) target(m *machine, volume string) *server {
	i := slices.IndexFunc(c.targets, func(s *server) bool { return s.volume == volume && s.at == m })
	if i < 0 {
		return nil
	}
	return c.targets[i]
}

// enough reports whether a target on m reaches the replicas that it needs.
func (c *cluster) enough(m *machine, v *v1alpha1.Volume) bool {
	return members.CanServeFrom(v, func(node string) bool { return c.reach(m, c.machine(node)) })
}

func (c *cluster) reach(a, b *machine) bool { return a.on && b.on && (a == b || !a.alone && !b.alone) }

// writes reports whether what runs on m can write to a volume: a target admits it,
// and no newer one has the replicas.
func (c *cluster) writes(m *machine, volume string) bool {
	var newest *server
	for _, s := range c.targets {
		if s.volume == volume && (newest == nil || s.epoch > newest.epoch) {
			newest = s
		}
	}
	if newest == nil || newest.epoch != c.volume(volume).Status.Epoch {
		return false // the replicas keep the epoch of a target that has ended
	}
	return m.mounted[volume] != "" && newest.admitsID(m.mounted[volume]) && c.reach(m, newest.at) && c.enough(newest.at, c.volume(volume))
}

func (c *cluster) fail(format string, args ...any) {
	c.broken = append(c.broken, fmt.Sprintf("%v: ", c.now.Sub(c.start))+fmt.Sprintf(format, args...))
}

// writers checks that no two machines write to a volume.
func (c *cluster) writers() {
	for _, v := range c.volumes {
		n := 0
		for _, m := range c.machines {
			switch {
			case !c.writes(m, v.Name):
			case v.Name != manyWriters:
				n++
			case c.replaced[m.mounted[v.Name]]:
				c.fail("%s writes to %s after its pod was replaced", m.name, v.Name)
			}
		}
		if n > 1 {
			c.fail("%d machines write to %s", n, v.Name)
		}
	}
}

// operate is the operator's pass over each node that is not ready, or has been.
func (c *cluster) operate() {
	for _, m := range c.machines {
		n := c.nodes[m.name]
		if n != nil && isReady(n) && !slices.ContainsFunc(c.volumes, func(v *v1alpha1.Volume) bool { return wasWithdrawnFrom(m.name)(*v) }) {
			continue
		}
		s := c.gatherState(m.name)
		plan := Decide(s)
		c.judge(m, plan)
		c.apply(s, plan)
	}
}

func (c *cluster) gatherState(name string) *State {
	s := &State{Node: c.nodes[name], Now: c.now, Grace: 10 * time.Second, Namespace: v1alpha1.Namespace, Recalled: c.recalled[name],
		PVs: c.pvs, Heard: map[string]bool{}}
	if s.Node == nil {
		s.Node, s.Removed = &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}, true
	}
	s.Since = c.memory.lostSince(s)
	for _, m := range c.machines {
		if n := c.nodes[m.name]; n != nil {
			s.Nodes = append(s.Nodes, *n)
			s.Heard[m.name] = c.now.Sub(m.renewed) < 2*renewEvery
		}
	}
	for _, v := range c.volumes {
		s.Volumes = append(s.Volumes, *v)
	}
	for _, a := range c.attached {
		s.Attachments = append(s.Attachments, *a)
	}
	for _, p := range c.pods {
		if p.Spec.NodeName == name {
			s.Pods = append(s.Pods, *p)
		}
	}
	if c.blind != nil {
		c.blind(s)
	}
	return s
}

// judge checks what the operator is about to do.
func (c *cluster) judge(m *machine, plan Plan) {
	for _, d := range plan.Delete {
		p := c.app(d.Name)
		if p.Namespace == v1alpha1.Namespace {
			continue // the next target's epoch fences it
		}
		if n := len(volumesOf(p)); n == 0 || n != len(p.Spec.Volumes) {
			c.fail("pod %s is started twice, and not all it can write to is Cask's", p.Name)
		}
		for _, v := range volumesOf(p) {
			c.checkRevoked(m, v, plan)
			if c.writes(m, v) {
				c.fail("pod %s is started twice, and %s is not fenced", p.Name, v)
			}
		}
	}
	if len(plan.Withdraw) == 0 {
		return
	}
	from := map[string]bool{m.name: true}
	for _, v := range c.volumes {
		if kept, ok := Kept(v); ok {
			from[kept.Node] = true
		}
	}
	if 2*len(from) > len(c.machines) {
		c.fail("attachments are withdrawn from %d of %d nodes", len(from), len(c.machines))
	}
}

func (c *cluster) app(name string) *corev1.Pod {
	i := slices.IndexFunc(c.apps, func(p *corev1.Pod) bool { return p.Name == name })
	return c.apps[i]
}

func (c *cluster) apply(s *State, plan Plan) {
	for _, w := range plan.Withdraw {
		_ = w.apply(c.volume(w.Volume.Name))
	}
	for _, h := range plan.Hosts {
		_ = h.apply(c.volume(h.Volume.Name))
	}
	for _, a := range plan.Reattach {
		c.attachment(a.Volume.Name, s.Node.Name).DeletionTimestamp = &metav1.Time{Time: c.now}
	}
	for _, v := range plan.Restore {
		_ = restoreAttachment(c.volume(v.Name))
	}
	for _, v := range plan.Forget {
		_ = forgetAttachment(c.volume(v.Name))
	}
	if n := c.nodes[s.Node.Name]; n != nil {
		n.Status.VolumesInUse = slices.DeleteFunc(n.Status.VolumesInUse, func(v corev1.UniqueVolumeName) bool { return slices.Contains(plan.Detach, v) })
	}
	if plan.Recall {
		c.inUse[s.Node.Name], c.recalled[s.Node.Name] = nil, c.now
	}
	c.pods = slices.DeleteFunc(c.pods, func(p *corev1.Pod) bool {
		return slices.ContainsFunc(plan.Delete, func(d corev1.Pod) bool { return d.UID == p.UID })
	})
}
