package replication

import (
	"cmp"
	"encoding/json"
	"maps"
	"net"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/backup/orders"
)

// annotationSelectedNode has Kubernetes provision a claim that no pod uses.
const annotationSelectedNode = "volume.kubernetes.io/selected-node"

// runStandby applies the newest point.
func (p *pass) runStandby() {
	settled := p.settleStandbys()
	p.servePull()
	if !settled || !p.mayFollow() {
		return
	}
	for _, c := range p.filterClaims(p.isDiverged) { // also one that the point lacks: it blocks a promotion
		p.reportDiverged(c)
	}
	if p.holds() {
		p.problem("OwnsSeries", "the store names this site as the owner, so no other one publishes; run kubectl cask promote")
		return
	}
	point := p.st.Point
	current := point != nil && point.ID == p.head.ID && p.isTaken(point)
	if p.st.Idle = current && point.Idle; current {
		point.Owner = p.head.Owner
	}
	if current && pulls(point) {
		return
	}
	if members := p.prepareMembers(); members != nil && p.isDue() {
		p.beginPull(v1alpha1.PurposePull, members)
	}
}

// settleStandbys gives the label Standby to the volumes that a demotion has handed over, and the
// Replication's label to those of an earlier object. It reports whether all have them.
func (p *pass) settleStandbys() bool {
	settled := true
	for _, c := range p.marked() {
		switch standby := c.volume.Withheld() == v1alpha1.PhaseStandby; {
		case p.isHandedOver(c), standby && hasMember(p.st.Point, c):
			settled = p.withhold(c.volume, v1alpha1.PhaseStandby) && settled
		case standby && p.head != nil && p.st.Point != nil && p.st.Point.ID == p.head.ID && !p.inHead(c):
			p.dismiss(c.volume)
		}
	}
	return settled
}

// mayFollow reports whether the store has a point that may replace this site's.
func (p *pass) mayFollow() bool {
	switch point := p.st.Point; {
	case p.head == nil, p.foreign:
	case p.behind:
		p.problem("StoreWentBack", "the store has lost points that this site has seen; it waits for the primary to publish again; "+
			"to use this site's data run kubectl cask promote --force, and to give it up run kubectl cask resync")
	case p.head.Number == 0:
		p.problem("NoSeries", "the store has no point of %s yet; check the primary, spec.origin, and that both stores have the same bucket and prefix", p.replication.Origin())
	case point != nil && p.head.History != point.History && p.head.Owner != point.Owner && !p.owns():
		p.problem("OtherHistory", "the points of site %s do not continue those that this site has, so its data stays as it is; "+
			"to use it run kubectl cask promote --force, and to give it up run kubectl cask resync", p.head.Owner)
	default:
		return true
	}
	return false
}

// prepareMembers gives each member of the newest point a standby volume of its size. It returns
// nil until all have one.
func (p *pass) prepareMembers() (members []v1alpha1.ReplicationMember) {
	for _, m := range p.head.Members {
		if v := p.prepareMember(m); v != nil {
			members = append(members, v1alpha1.ReplicationMember{Claim: m.Claim(), Volume: v.Name, Bytes: m.Bytes})
		}
	}
	if len(members) < len(p.head.Members) {
		return nil
	}
	return members
}

func (p *pass) prepareMember(m orders.Member) *v1alpha1.Volume {
	name := m.Claim()
	switch c := p.findClaim(name); {
	case c == nil:
		p.createClaim(m)
	case c.unfit != "":
		p.problem("ClaimUnfit", "claim %s %s; delete it, and the Replication creates one", name, c.unfit)
	case c.volume == nil:
		p.problem("ClaimPending", "claim %s is not bound yet; if that lasts, see kubectl cask explain %[1]s", name)
		p.selectNode(c.pvc)
	case p.hasOtherReplication(c.volume):
		p.problem("ClaimUnfit", "claim %s belongs to another Replication", name)
	case p.isDiverged(*c):
		p.reportDiverged(*c)
	case !p.withhold(c.volume, v1alpha1.PhaseStandby), c.volume.InUse():
	case c.volume.Status.Size == nil || c.volume.CurrentSize() < m.Bytes:
		p.expandClaim(c, m.Bytes)
	default:
		if !c.selected {
			p.problem("ClaimNotSelected", "the selector does not match claim %s, which would not be replicated after a promotion", name)
		}
		return c.volume
	}
	return nil
}

func (p *pass) reportDiverged(c claim) {
	p.problem("ClaimHasData", "claim %s has been used at this site; run kubectl cask resync, which keeps its data in a snapshot", c.pvc.Name)
}

func (p *pass) createClaim(m orders.Member) {
	from, r := m.Origin.Claim, p.replication
	pvc := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: r.Namespace, Name: from.Name, Labels: maps.Clone(from.Labels),
		Annotations: map[string]string{v1alpha1.AnnotationStandbyOf: r.Name}}}
	pvc.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: *resource.NewQuantity(m.Bytes, resource.BinarySI)}
	if class := cmp.Or(r.Spec.StorageClassName, from.StorageClass); class != "" {
		pvc.Spec.StorageClassName = &class
	}
	if from.VolumeMode != "" {
		pvc.Spec.VolumeMode = new(corev1.PersistentVolumeMode(from.VolumeMode))
	}
	for _, mode := range from.AccessModes {
		pvc.Spec.AccessModes = append(pvc.Spec.AccessModes, corev1.PersistentVolumeAccessMode(mode))
	}
	p.create = append(p.create, pvc)
	p.problem("ClaimPending", "claim %s is being created; if that lasts, see the events of the Replication", from.Name)
}

// selectNode does what the scheduler does for a class with WaitForFirstConsumer. The mover's node
// is one that can run pods.
func (p *pass) selectNode(pvc *corev1.PersistentVolumeClaim) {
	if pvc.Spec.VolumeName == "" && pvc.Annotations[annotationSelectedNode] == "" && p.mover.node != "" {
		next := pvc.DeepCopy()
		metav1.SetMetaDataAnnotation(&next.ObjectMeta, annotationSelectedNode, p.mover.node)
		p.patch = append(p.patch, claimEdit{pvc, next})
	}
}

func (p *pass) expandClaim(c *claim, bytes int64) {
	if c.volume.Spec.Size.Value() >= bytes && c.volume.Status.Size == nil {
		p.problem("ClaimPending", "the volume of claim %s does not serve yet; if that lasts, see kubectl cask explain %[1]s", c.pvc.Name)
		return
	}
	size := resource.NewQuantity(bytes, resource.BinarySI)
	p.problem("ClaimGrows", "claim %s must grow to %s; if that lasts, see kubectl cask explain %[1]s", c.pvc.Name, size)
	switch {
	case c.pvc.Spec.Resources.Requests.Storage().Value() < bytes: // first, so that a quota counts
		next := c.pvc.DeepCopy()
		next.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: *size}
		p.patch = append(p.patch, claimEdit{c.pvc, next})
	case awaitsNode(c.pvc) && c.volume.Spec.Size.Value() < bytes:
		p.edit(c.volume, func(v *v1alpha1.Volume) { v.Spec.Size = *size })
	}
}

// awaitsNode reports whether only a node can finish the last expansion of a claim. Kubernetes begins
// no other one until then, and no node has a standby.
func awaitsNode(pvc *corev1.PersistentVolumeClaim) bool {
	switch pvc.Status.AllocatedResourceStatuses[corev1.ResourceStorage] {
	case corev1.PersistentVolumeClaimNodeResizePending, corev1.PersistentVolumeClaimNodeResizeInProgress, corev1.PersistentVolumeClaimNodeResizeInfeasible:
		return true
	default:
		return false
	}
}

// beginPull has the members fetch the newest point.
func (p *pass) beginPull(purpose string, members []v1alpha1.ReplicationMember) {
	p.beginPulls(v1alpha1.ReplicationRound{ReplicationPoint: summarize(p.head), Purpose: purpose, Members: members}, func(i int) v1alpha1.SnapshotPull {
		pull := v1alpha1.SnapshotPull{Address: net.JoinHostPort(p.mover.host, strconv.Itoa(p.mover.port+i))}
		if base, bytes := p.baseOf(members[i]); base != nil && bytes <= members[i].Bytes {
			pull.Base, pull.Since = base.StoredName(), p.st.Point.Number
		}
		return pull
	})
	p.servePull()
}

func (p *pass) beginPulls(round v1alpha1.ReplicationRound, source func(i int) v1alpha1.SnapshotPull) {
	p.st.Next = nil
	p.beginRound(round, func(i int, x *v1alpha1.Snapshot) {
		x.Spec.Pull = new(source(i))
		x.Spec.Pull.Point, x.Spec.Pull.Bytes = round.Number, round.Members[i].Bytes
		text, _ := json.Marshal(p.st.Round) // plain data
		x.Annotations = map[string]string{v1alpha1.AnnotationRound: string(text)}
	})
}

// servePull has the mover serve the point of the round.
func (p *pass) servePull() {
	round := p.st.Round
	if round == nil || !pulls(round) {
		return
	}
	p.order.Serving = &orders.Serving{ID: round.ID, Number: round.Number}
	for _, m := range round.Members {
		served := orders.Served{Local: orders.Local{Access: orders.Access{Volume: m.Volume}}, Claim: m.Claim}
		if base, bytes := p.baseOf(m); base != nil && p.volumeOf(m) != nil {
			served.Address, served.Base, served.BaseSeq, served.BaseBytes = p.findClaim(m.Claim).address, p.st.Point.ID, base.Status.Seq, bytes
		}
		p.order.Serving.Members = append(p.order.Serving.Members, served)
		if x := p.findSnapshot(round, m); x != nil && p.hasOldAddress(x) {
			p.failRound("the mover has another address")
			return
		}
	}
}

// hasOldAddress is true after the mover's Service was created again.
func (p *pass) hasOldAddress(x *v1alpha1.Snapshot) bool {
	if x.Spec.Pull == nil || x.Taken() || p.mover.host == "" {
		return false
	}
	host, _, err := net.SplitHostPort(x.Spec.Pull.Address)
	return err == nil && host != p.mover.host
}
