package replication

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/backup/orders"
)

func (p *pass) findClaim(name string) *claim {
	if i := slices.IndexFunc(p.claims, func(c claim) bool { return c.pvc.Name == name }); i >= 0 {
		return &p.claims[i]
	}
	return nil
}

// volumeOf returns nil if the member's claim is gone, or has another volume.
func (p *pass) volumeOf(m v1alpha1.ReplicationMember) *v1alpha1.Volume {
	if c := p.findClaim(m.Claim); c != nil && c.volume != nil && c.volume.Name == m.Volume {
		return c.volume
	}
	return nil
}

// filterClaims returns those that have a volume and match.
func (p *pass) filterClaims(matches func(claim) bool) (found []claim) {
	for _, c := range p.claims {
		if c.volume != nil && matches(c) {
			found = append(found, c)
		}
	}
	return found
}

// isMarked reports whether a claim has data of this site.
func (p *pass) isMarked(c claim) bool {
	return siteOf(c.volume, p.replication.Origin()) != "" && !p.hasOtherReplication(c.volume)
}

func (p *pass) marked() []claim { return p.filterClaims(p.isMarked) }

// hasOtherReplication reports whether another Replication uses the volume, or has left it withheld.
func (p *pass) hasOtherReplication(v *v1alpha1.Volume) bool {
	label := v.Labels[v1alpha1.LabelReplication]
	return label != "" && label != p.label || v.Withheld() != "" && siteOf(v, p.replication.Origin()) == ""
}

// inHead reports whether the newest point has a claim.
func (p *pass) inHead(c claim) bool {
	return p.head != nil && !p.foreign && slices.ContainsFunc(p.head.Members, func(m orders.Member) bool { return m.Claim() == c.pvc.Name })
}

func hasMember(round *v1alpha1.ReplicationRound, c claim) bool {
	return round != nil && slices.ContainsFunc(round.Members, func(m v1alpha1.ReplicationMember) bool {
		return m.Claim == c.pvc.Name && m.Volume == c.volume.Name
	})
}

// edit plans a change of a Volume. It reports whether the Volume is like that already.
func (p *pass) edit(v *v1alpha1.Volume, change func(*v1alpha1.Volume)) bool {
	next := v.DeepCopy()
	change(next)
	if equality.Semantic.DeepEqual(v, next) {
		return true
	}
	p.volumes = append(p.volumes, volumeEdit{v, next})
	return false
}

// withhold makes a volume a member with a value of v1alpha1.LabelStandby. The empty one releases it.
func (p *pass) withhold(v *v1alpha1.Volume, value string) bool {
	return p.edit(v, func(v *v1alpha1.Volume) {
		metav1.SetMetaDataLabel(&v.ObjectMeta, v1alpha1.LabelReplication, p.label)
		metav1.SetMetaDataAnnotation(&v.ObjectMeta, v1alpha1.AnnotationSite, p.replication.Origin()+"@"+p.st.Site)
		if metav1.SetMetaDataLabel(&v.ObjectMeta, v1alpha1.LabelStandby, value); value == "" {
			delete(v.Labels, v1alpha1.LabelStandby)
		}
		if v.Fenced() {
			v.Spec.Attachment, v.Spec.Writers, v.Spec.Clients = nil, nil, nil
			delete(v.Annotations, v1alpha1.AnnotationFenced)
			delete(v.Annotations, v1alpha1.AnnotationUnused)
		}
	})
}

// checkAttachments reports a claim whose pods have stayed since withhold took its attachment. The
// attachment is not given back: the node may have cached data that has been overwritten since.
func (p *pass) checkAttachments() {
	for _, c := range p.filterClaims(p.isOurs) {
		for i := range p.attachments {
			a := &p.attachments[i]
			attached := a.Status.Attached && a.DeletionTimestamp == nil && ptr.Equal(a.Spec.Source.PersistentVolumeName, &c.pvc.Spec.VolumeName)
			if attached && !hasHost(c.volume, a.Spec.NodeName) {
				p.problem(v1alpha1.ReasonStaleAttachment, "no pod can use claim %s until Kubernetes has detached it from node %s; "+
					"scale the application to zero until VolumeAttachment %s is gone", c.pvc.Name, a.Spec.NodeName, a.Name)
			}
		}
	}
}

// hasHost reports whether the claim's own pods on a node have the volume, or can get it back after a
// failure of that node. The pod of a share does not count.
func hasHost(v *v1alpha1.Volume, node string) bool {
	switch {
	case v.Spec.Share:
		return v.Spec.Clients.On(node) != nil
	case len(v.Spec.Writers) > 0:
		return v.Spec.Writers.On(node) != nil
	}
	_, nodeFailed := v.Annotations[v1alpha1.AnnotationFenced]
	return nodeFailed || len(v.Attachments()) > 0
}

// dismiss takes a volume out of the Replication. A standby stays withheld.
func (p *pass) dismiss(v *v1alpha1.Volume) {
	p.edit(v, func(v *v1alpha1.Volume) {
		delete(v.Labels, v1alpha1.LabelReplication)
		if v.Withheld() != v1alpha1.PhaseStandby {
			delete(v.Labels, v1alpha1.LabelStandby)
			delete(v.Annotations, v1alpha1.AnnotationSite)
		}
	})
}

// dismissUnclaimed lets a volume sleep whose claim is gone. It stays withheld if it is.
func (p *pass) dismissUnclaimed() {
	for i := range p.labelled {
		if v := &p.labelled[i]; len(p.filterClaims(func(c claim) bool { return c.volume.Name == v.Name })) == 0 {
			p.edit(v, func(v *v1alpha1.Volume) { delete(v.Labels, v1alpha1.LabelReplication) })
		}
	}
}

// isOurs reports whether a claim has this Replication's label or mark.
func (p *pass) isOurs(c claim) bool {
	return p.isMarked(c) || c.volume.Labels[v1alpha1.LabelReplication] == p.label
}

// follows reports whether this site writes points into its claims. A promotion does that once more.
func (p *pass) follows() bool {
	t := p.st.Takeover
	return p.st.Phase == v1alpha1.PhaseStandby || p.st.Phase == v1alpha1.PhasePromoting && t.Phase == v1alpha1.PhaseStandby && !t.Applied
}

// isDiverged reports whether following the store would overwrite data that only this claim has.
func (p *pass) isDiverged(c claim) bool {
	if c.volume.Withheld() == v1alpha1.PhaseStandby || p.hasOtherReplication(c.volume) {
		return false
	}
	switch phase := p.st.Phase; {
	case p.follows(), phase == v1alpha1.PhaseRefused, phase == v1alpha1.PhaseSuperseded:
		return !p.isHandedOver(c) && (p.isMarked(c) || p.inHead(c) && !neverUsed(c.volume))
	case phase == v1alpha1.PhaseResyncing:
		entry := p.findEntry(c.pvc.Name)
		return entry != nil && entry.Diverged && entry.Volume == c.volume.Name
	}
	return false
}

// isHandedOver reports whether the store got all of a claim when this site was demoted.
func (p *pass) isHandedOver(c claim) bool {
	point := p.st.Point
	return p.follows() && c.volume.Withheld() == v1alpha1.PhaseDemoting && hasMember(point, c) &&
		point.Released && point.Purpose == v1alpha1.PurposePublish
}

func (p *pass) findEntry(name string) *v1alpha1.ReplicatedClaim {
	if i := slices.IndexFunc(p.st.Claims, func(c v1alpha1.ReplicatedClaim) bool { return c.Name == name }); i >= 0 {
		return &p.st.Claims[i]
	}
	return nil
}

// listClaims writes status.claims.
func (p *pass) listClaims() {
	var all []v1alpha1.ReplicatedClaim
	for _, c := range p.filterClaims(func(c claim) bool { return p.isOurs(c) || p.isDiverged(c) }) {
		entry := v1alpha1.ReplicatedClaim{Name: c.pvc.Name, Volume: c.volume.Name}
		if old := p.findEntry(entry.Name); old != nil && old.Volume == entry.Volume {
			entry = *old
		}
		entry.Diverged = p.isDiverged(c)
		all = append(all, entry)
	}
	p.st.Claims = all
}
