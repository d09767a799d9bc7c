package replication

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/backup/orders"
	"github.com/cask-storage/cask/internal/rules/backups"
)

// runPrimary publishes points, also while the site is being demoted.
func (p *pass) runPrimary() {
	mayPublish := p.checkOwner()
	if p.st.Phase != v1alpha1.PhasePrimary && p.st.Phase != v1alpha1.PhaseDemoting {
		return
	}
	members, whole := p.selectMembers()
	if !p.labelMembers(members) || !whole {
		mayPublish = mayPublish && p.st.Round != nil
	}
	i := slices.IndexFunc(members, func(c claim) bool { return c.volume.InUse() })
	idle, demoting := i < 0, p.st.Phase == v1alpha1.PhaseDemoting
	if demoting && !idle {
		p.problem("ClaimInUse", "claim %s is attached; stop the pods that use it, or run kubectl cask promote to stay the primary", members[i].pvc.Name)
	}
	point, last := p.st.Point, demoting && idle
	unchanged := whole && idle && point != nil && point.Idle && point.Digest == p.digestOf(members)
	p.st.Idle = unchanged && (p.head == nil || p.head.ID == point.ID)
	if last && p.st.Failure == "" {
		p.st.Next = nil
	}
	switch {
	case !mayPublish:
	case p.st.Round != nil:
		p.publish()
	case (last || !p.st.Idle) && p.isDue():
		p.beginPoint(members, v1alpha1.ReplicationPoint{ID: p.newID(), Idle: idle, Released: last, Time: new(metav1.NewTime(p.now).Rfc3339Copy())})
	}
}

// checkOwner reports whether this site may put the next point. It ends the phase if the series is
// another site's.
func (p *pass) checkOwner() bool {
	t := p.st.Takeover // of a promotion without the store
	switch {
	case p.head == nil:
	case p.head.Owner == "" && !p.isOrigin() && len(p.marked()) == 0:
		p.problem("NoSeries", "the store has no point of %s; only a Replication in that namespace can begin the series", p.replication.Origin())
	case p.head.Owner == "", p.holds():
		p.st.Takeover = nil
		return true
	case p.owns() && p.head.Released, t != nil && t.From == p.head.Owner && !p.foreign:
		if t == nil { // released by a round that was given up, or that the status has lost
			p.st.Takeover = &v1alpha1.ReplicationTakeover{ID: p.newID(), From: p.st.Site, Phase: p.st.Phase}
		}
		p.orderTakeover()
		p.problem("TakingOver", "site %s may still serve its claims until the store has recorded the promotion", p.head.Owner)
	case p.behind:
		p.problem("StoreWentBack", "the store has lost points, and names site %s as the owner; run kubectl cask promote --force to take it back, "+
			"or delete this Replication and create it again to give way to that site", p.head.Owner)
	case p.wasOwner():
		p.enter(v1alpha1.PhaseSuperseded)
		p.st.Takeover = nil
	default:
		p.enter(v1alpha1.PhaseRefused)
	}
	return false
}

// wasOwner tells a primary that was replaced from one whose name only collides with another's.
func (p *pass) wasOwner() bool {
	return len(p.marked()) > 0 || p.st.Point != nil || slices.ContainsFunc(p.head.Handovers, func(h orders.Handover) bool { return h.From == p.st.Site })
}

// selectMembers returns the claims of the next point, and whether these are all that it needs.
// A claim that is not bound yet has no data. A standby is left from a member that was removed.
func (p *pass) selectMembers() (members []claim, whole bool) {
	whole = true
	refuse := func(c claim, why string) {
		whole = false
		p.problem("ClaimUnfit", "claim %s %s; no point is published without it, unless the selector leaves it out", c.pvc.Name, why)
	}
	for _, c := range p.claims {
		switch {
		case !c.selected, c.volume == nil && c.unfit == "":
		case c.volume == nil:
			refuse(c, c.unfit)
		case c.volume.Withheld() == v1alpha1.PhaseStandby:
		case p.hasOtherReplication(c.volume):
			refuse(c, "belongs to another Replication")
		case c.volume.Spec.ReadOnly || len(c.volume.Spec.Initiators) > 0:
			refuse(c, "is read-only, or for iSCSI initiators")
		default:
			members = append(members, c)
		}
	}
	if len(members) == 0 || len(members) > v1alpha1.MaxGroup {
		p.problem("ClaimCount", "the selector matches %d bound claims; it must match 1 to %d", len(members), v1alpha1.MaxGroup)
		return nil, false
	}
	return members, whole
}

// labelMembers reports whether all members have their labels. They get the mark of the site only
// once it has owned the series.
func (p *pass) labelMembers(members []claim) bool {
	labelled, value := true, ""
	if p.st.Phase == v1alpha1.PhaseDemoting {
		value = v1alpha1.PhaseDemoting
	}
	established := p.owns() || len(p.marked()) > 0
	for _, c := range members {
		if established {
			labelled = p.withhold(c.volume, value) && labelled
			continue
		}
		labelled = p.edit(c.volume, func(v *v1alpha1.Volume) {
			metav1.SetMetaDataLabel(&v.ObjectMeta, v1alpha1.LabelReplication, p.label)
		}) && labelled
	}
	for _, c := range p.filterClaims(p.isOurs) {
		if len(members) > 0 && (!c.selected || c.volume.Withheld() == v1alpha1.PhaseStandby) {
			p.dismiss(c.volume)
		}
	}
	return labelled && (established || value == "")
}

// digestOf changes with whatever can change a point of volumes that are not attached. Each
// attachment raises the generation.
func (p *pass) digestOf(members []claim) string {
	h := sha256.New()
	all := []any{p.replication.Generation}
	for _, c := range members {
		v := c.volume
		all = append(all, c.pvc.Name, c.pvc.Labels, v.UID, v.Generation, v.CurrentSize(), v.Status.Rollback, v.Status.Repair, v.Status.LostEpoch)
	}
	_ = json.NewEncoder(h).Encode(all) // plain data
	return fmt.Sprintf("%.8x", h.Sum(nil))
}

func (p *pass) beginPoint(members []claim, point v1alpha1.ReplicationPoint) {
	round := v1alpha1.ReplicationRound{ReplicationPoint: point, Purpose: v1alpha1.PurposePublish}
	if point.Idle {
		round.Digest = p.digestOf(members)
	}
	for _, c := range members {
		round.Members = append(round.Members, v1alpha1.ReplicationMember{Claim: c.pvc.Name, Volume: c.volume.Name})
	}
	p.st.Next = new(metav1.NewTime(p.now.Add(p.replication.Interval())).Rfc3339Copy())
	p.beginRound(round, func(_ int, x *v1alpha1.Snapshot) {
		if len(members) > 1 {
			x.Labels[v1alpha1.LabelGroup] = "replication-" + point.ID
			x.Spec.Group = &v1alpha1.SnapshotGroup{Attempt: p.fresh, Members: int32(len(members))} //nolint:gosec // at most MaxGroup
		}
	})
}

// publish orders the put of the round's point, once its snapshots are taken.
func (p *pass) publish() {
	round := p.st.Round
	if p.report.EndedID == round.ID {
		p.failRound("%s", p.report.Failure)
		return
	}
	if !p.isTaken(round) {
		return
	}
	if round.History = p.head.History; p.head.Number == 0 || p.behind {
		round.History = round.ID
	}
	r := p.replication
	put := &orders.Put{After: p.head.ID, Release: round.Released, Point: orders.Point{ID: round.ID, History: round.History,
		Time: round.Time.UTC(), Idle: round.Idle, Namespaces: slices.Compact(append([]string{p.originNamespace(), r.Namespace}, r.Spec.ShareWith...))}}
	for i, m := range round.Members {
		c, x := p.findClaim(m.Claim), p.snapshotOf(round, m)
		round.Members[i].Bytes = x.Status.Size.Value()
		put.Point.Members = append(put.Point.Members, orders.Member{Bytes: x.Status.Size.Value(), Origin: originOf(c, x)})
		source := orders.Local{Access: orders.Access{Volume: m.Volume}, Address: c.address}
		if base, _ := p.baseOf(m); base != nil && placeOf(base).IsBaseOf(placeOf(x), c.volume.Status.LostEpoch) {
			source.Base, source.BaseSeq = p.st.Point.ID, base.Status.Seq
		}
		put.Sources = append(put.Sources, source)
	}
	p.order.Put, p.again = put, busyPoll
}

func placeOf(x *v1alpha1.Snapshot) backups.Place {
	return backups.Place{Epoch: x.Status.Epoch, Seq: x.Status.Seq}
}

func originOf(c *claim, x *v1alpha1.Snapshot) backups.Origin {
	pvc := c.pvc
	described := v1alpha1.BackupClaim{Namespace: pvc.Namespace, Name: pvc.Name, Labels: pvc.Labels, FSType: c.fsType,
		StorageClass: ptr.Deref(pvc.Spec.StorageClassName, ""), VolumeMode: string(ptr.Deref(pvc.Spec.VolumeMode, ""))}
	for _, mode := range pvc.Spec.AccessModes {
		described.AccessModes = append(described.AccessModes, string(mode))
	}
	return backups.Origin{Claim: described, Volume: c.volume.Name, Spec: backups.SettingsOf(c.volume), Epoch: x.Status.Epoch, Seq: x.Status.Seq}
}
