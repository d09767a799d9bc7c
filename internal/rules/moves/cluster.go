package moves

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// Cluster is everything that the decisions depend on. They do not change it.
type Cluster struct {
	Now     time.Time
	Volumes []v1alpha1.Volume
	Pools   []v1alpha1.StoragePool
	Nodes   []corev1.Node
}

// Move takes one replica to another node.
type Move struct {
	Volume, Replica string
	From, To        string // nodes
	Pool            string // of the destination
	Reason          string // v1alpha1.MoveForLocality or v1alpha1.MoveForBalance
	Bytes           int64  // reserved; only written data is copied
}

// Request returns the value of status.move that asks for m.
func (m Move) Request(now time.Time) *v1alpha1.VolumeMove {
	return &v1alpha1.VolumeMove{Replica: m.Replica, Node: m.To, Pool: m.Pool, Reason: m.Reason, Requested: metav1.NewTime(now)}
}

// SettingsOf returns a pool's settings for moves, with their defaults.
func SettingsOf(pool *v1alpha1.StoragePool) v1alpha1.PoolRebalance {
	s := ptr.Deref(pool.Spec.Rebalance, v1alpha1.PoolRebalance{})
	s.TolerancePercent, s.MovesAtOnce = cmp.Or(s.TolerancePercent, 10), cmp.Or(s.MovesAtOnce, 2)
	return s
}

// survey is a Cluster as it will be when the moves in progress have ended.
type survey struct {
	*Cluster
	pools map[string]*poolSurvey
}

type poolSurvey struct {
	*v1alpha1.StoragePool
	sites    map[string]*site // by node; only those that take replicas
	down     map[string]bool  // nodes that are not ready
	moving   int              // moves in progress
	degraded string           // one of its volumes that is
}

// site is one node's part of a pool.
type site struct {
	node, zone  string
	used, total int64 // bytes that replicas reserve, and can reserve
	disks       map[string]*disk
	failed      string // why a move to it has failed recently, if one has
}

// disk is a disk that takes replicas, or the directory of a pool.
type disk struct {
	available int64
	reported  int64 // reserved bytes that no replica has been counted for yet
}

func (s *site) usage() float64 { return s.usageWith(0) }

func (s *site) usageWith(more int64) float64 { return float64(s.used+more) / float64(s.total) }

// bestDisk returns the disk that the operator would choose.
func (s *site) bestDisk() (best *disk) {
	for _, d := range s.disks {
		if best == nil || d.available > best.available {
			best = d
		}
	}
	return best
}

func (s *site) accepts(size int64) bool { return s.failed == "" && s.bestDisk().available >= size }

func (s *site) add(size int64) {
	s.used += size
	s.bestDisk().available -= size
}

func newSurvey(c *Cluster) *survey {
	zones := map[string]string{}
	for i := range c.Nodes {
		zones[c.Nodes[i].Name] = c.Nodes[i].Labels[corev1.LabelTopologyZone]
	}
	s := &survey{Cluster: c, pools: map[string]*poolSurvey{}}
	for i := range c.Pools {
		s.pools[c.Pools[i].Name] = newPoolSurvey(&c.Pools[i], zones)
	}
	for i := range c.Volumes {
		s.countReplicas(&c.Volumes[i])
	}
	for i := range c.Volumes {
		s.countMove(&c.Volumes[i])
	}
	return s
}

func newPoolSurvey(pool *v1alpha1.StoragePool, zones map[string]string) *poolSurvey {
	p := &poolSurvey{StoragePool: pool, sites: map[string]*site{}, down: map[string]bool{}}
	for _, n := range pool.Status.Nodes {
		zone, exists := zones[n.Name]
		p.down[n.Name] = !exists || !n.Ready
		if s := newSite(pool, n, zone); !p.down[n.Name] && s.total > 0 && pool.DeletionTimestamp == nil {
			p.sites[n.Name] = s
		}
	}
	for _, closed := range pool.Status.Closed {
		delete(p.sites, closed.Name)
		p.down[closed.Name] = p.down[closed.Name] || closed.Reason == v1alpha1.ClosedNotReady
	}
	return p
}

func newSite(pool *v1alpha1.StoragePool, n v1alpha1.PoolNode, zone string) *site {
	s := &site{node: n.Name, zone: zone, disks: map[string]*disk{}}
	add := func(id string, available, promised int64) {
		if !pool.Evacuates(n.Name, id) {
			s.disks[id] = &disk{available: available, reported: promised}
			s.total += available + promised
		}
	}
	if pool.Spec.Devices == nil {
		add("", n.Available.Value(), n.Promised.Value())
	}
	for _, d := range n.AllDisks() {
		if d.Open() {
			add(d.ID, d.Available.Value(), d.Promised.Value())
		}
	}
	return s
}

// siteOf returns nil if the replica is on a node or disk that takes none.
func (s *survey) siteOf(r v1alpha1.VolumeReplica) *site {
	if p := s.pools[r.Pool]; p != nil && p.sites[r.Node] != nil && p.sites[r.Node].disks[r.Disk] != nil {
		return p.sites[r.Node]
	}
	return nil
}

// countReplicas takes usage from the Volumes, because the reports of the nodes follow later.
func (s *survey) countReplicas(v *v1alpha1.Volume) {
	size, degraded := copySize(v), isDegraded(v) || s.hasReplicaDown(v)
	for _, r := range v.Status.Replicas {
		if p := s.pools[r.Pool]; p != nil && degraded {
			p.degraded = min(cmp.Or(p.degraded, v.Name), v.Name)
		}
		at := s.siteOf(r)
		if at == nil || r.Released {
			continue
		}
		d := at.disks[r.Disk]
		known := min(size, d.reported)
		d.reported -= known
		d.available -= size - known
		if movesAway := v.Status.Moving() && v.Status.Move.Replica == r.ID; r.Leaving == "" && !movesAway {
			at.used += size
		}
	}
}

func (s *survey) countMove(v *v1alpha1.Volume) {
	m := v.Status.Move
	if m == nil || s.pools[m.Pool] == nil || v.DeletionTimestamp != nil {
		return
	}
	p := s.pools[m.Pool]
	if v.Status.Moving() {
		p.moving++
	}
	switch to := p.sites[m.Node]; {
	case to == nil:
	case v.Status.Moving() && m.Replacement == "":
		to.add(copySize(v))
	case failedRecently(v, s.Now):
		to.failed = "volume " + v.Name + ": " + m.Failed
	}
}

// hasReplicaDown sees what a volume without pods cannot report.
func (s *survey) hasReplicaDown(v *v1alpha1.Volume) bool {
	return slices.ContainsFunc(v.Status.Replicas, func(r v1alpha1.VolumeReplica) bool {
		return r.Leaving == "" && s.pools[r.Pool] != nil && s.pools[r.Pool].down[r.Node]
	})
}

func (s *survey) isOnClosedNode(r v1alpha1.VolumeReplica) bool {
	p := s.pools[r.Pool]
	return p != nil && slices.ContainsFunc(p.Status.Closed, func(c v1alpha1.ClosedNode) bool { return c.Name == r.Node })
}

// whyStays says why no replica of a volume may move now. It is empty if one may.
func (s *survey) whyStays(v *v1alpha1.Volume) string {
	switch {
	case v.Status.Moving():
		return "a replica is moving to " + v.Status.Move.Node
	case failedRecently(v, s.Now):
		return "the last move failed less than an hour ago: " + v.Status.Move.Failed
	case s.hasReplicaDown(v):
		return "the node of a replica is not ready"
	case v.Status.State == v1alpha1.VolumeAsleep && slices.ContainsFunc(v.Status.Replicas, s.isOnClosedNode):
		return "the volume sleeps, and one of its replicas could not start"
	case slices.ContainsFunc(v.Status.Replicas, func(r v1alpha1.VolumeReplica) bool {
		return s.pools[r.Pool] == nil || IsMisplaced(v, r, s.pools[r.Pool].StoragePool)
	}):
		return "a replica has to leave its disk or pool first"
	}
	return WhyUnsteady(v)
}

// IsMisplaced reports whether a replica must leave its place in pool: that is evacuated, the
// volume moves to another pool, or the replica is to be encrypted. Such a move comes before all others.
func IsMisplaced(v *v1alpha1.Volume, r v1alpha1.VolumeReplica, pool *v1alpha1.StoragePool) bool {
	return pool.Evacuates(r.Node, r.Disk) || v.Spec.MoveToPool && r.Pool != cmp.Or(v.Spec.Pool, r.Pool) || awaitsEncryption(v, r)
}

// awaitsEncryption is false while the volume has no usable key.
func awaitsEncryption(v *v1alpha1.Volume, r v1alpha1.VolumeReplica) bool {
	c := meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionEncrypted)
	return r.KeyID == v1alpha1.KeyIDNone && c != nil && c.Reason == v1alpha1.ReasonEncrypting
}
