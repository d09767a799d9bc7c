package replication

import (
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/backup/orders"
)

const (
	// appearWithin is how long the Snapshots of a new round may be missing in the cache.
	appearWithin = 10 * time.Second
	// retryAfter is the time after a failed round, unless the interval is shorter.
	retryAfter = 10 * time.Second
	// slowIntervals is how long a round may take before the Replication is not Ready.
	slowIntervals = 5
)

// beginRound records a round. Its Snapshots are created in this pass or never.
func (p *pass) beginRound(round v1alpha1.ReplicationRound, complete func(i int, x *v1alpha1.Snapshot)) {
	round.Round, round.Began = p.newID(), metav1.NewTime(p.now).Rfc3339Copy()
	p.st.Round = &round
	for i, m := range round.Members {
		x := &v1alpha1.Snapshot{Spec: v1alpha1.SnapshotSpec{Volume: m.Volume}, ObjectMeta: metav1.ObjectMeta{
			Name:   fmt.Sprintf("replication-%s-%d", round.Round, i),
			Labels: map[string]string{v1alpha1.LabelReplication: p.label, v1alpha1.LabelRound: round.Round},
		}}
		if complete(i, x); !pulls(&round) { // only those of a standby are worth a recovery
			metav1.SetMetaDataAnnotation(&x.ObjectMeta, v1alpha1.AnnotationTemporary, "true")
		}
		p.take = append(p.take, x)
	}
}

// findSnapshot returns the object of a member, in any state.
func (p *pass) findSnapshot(round *v1alpha1.ReplicationRound, m v1alpha1.ReplicationMember) *v1alpha1.Snapshot {
	for i := range p.snapshots {
		if x := &p.snapshots[i]; x.Labels[v1alpha1.LabelRound] == round.Round && x.Spec.Volume == m.Volume && x.DeletionTimestamp == nil {
			return x
		}
	}
	return nil
}

// snapshotOf returns the snapshot of a member if it has the content of the round.
func (p *pass) snapshotOf(round *v1alpha1.ReplicationRound, m v1alpha1.ReplicationMember) *v1alpha1.Snapshot {
	x := p.findSnapshot(round, m)
	if x == nil || !x.Taken() || pulls(round) && x.Status.PulledBytes == nil {
		return nil
	}
	return x
}

func pulls(round *v1alpha1.ReplicationRound) bool {
	return round.Purpose == v1alpha1.PurposePull || round.Purpose == v1alpha1.PurposePromote
}

// baseOf returns the snapshot that a claim has in status.point, and its size there.
func (p *pass) baseOf(m v1alpha1.ReplicationMember) (*v1alpha1.Snapshot, int64) {
	if p.st.Point == nil {
		return nil, 0
	}
	for _, old := range p.st.Point.Members {
		if old.Claim == m.Claim && old.Volume == m.Volume {
			return p.snapshotOf(p.st.Point, old), old.Bytes
		}
	}
	return nil, 0
}

// isTaken reports whether all members have their snapshot.
func (p *pass) isTaken(round *v1alpha1.ReplicationRound) bool {
	return round != nil && !slices.ContainsFunc(round.Members, func(m v1alpha1.ReplicationMember) bool {
		return p.volumeOf(m) == nil || p.snapshotOf(round, m) == nil
	})
}

// followRound ends the round if it has succeeded or failed.
func (p *pass) followRound() {
	round := p.st.Round
	if round == nil {
		return
	}
	if round.Purpose == v1alpha1.PurposePublish && p.recordPublished(round) {
		return
	}
	for _, m := range round.Members {
		if reason, message := p.findFailure(round, m); reason != "" {
			p.failRound("claim %s: %s", m.Claim, message)
			if t := p.st.Takeover; reason == v1alpha1.ReasonPointUnreadable && round.Purpose == v1alpha1.PurposePromote && t.Force && p.isTaken(p.st.Point) {
				t.Local, p.st.Next = true, nil
			}
			return
		}
	}
	if pulls(round) && p.isTaken(round) {
		p.st.Point, p.st.Round, p.st.Failure = round, nil, ""
		if round.Purpose == v1alpha1.PurposePromote {
			p.st.Takeover.Applied = true
		}
	}
}

func (p *pass) findFailure(round *v1alpha1.ReplicationRound, m v1alpha1.ReplicationMember) (reason, message string) {
	x := p.findSnapshot(round, m)
	switch {
	case p.volumeOf(m) == nil:
		return "Gone", "it is gone, or has another volume"
	case x == nil && p.now.Sub(round.Began.Time).Abs() > appearWithin:
		return "Gone", "its Snapshot was deleted or not created; see the log of cask-operator"
	case x == nil:
		return "", ""
	case x.Taken() && p.snapshotOf(round, m) == nil:
		return "OldRelease", "its target is of a release without replication; let Cask update the volume's pods"
	}
	if c := meta.FindStatusCondition(x.Status.Conditions, v1alpha1.ConditionReady); c != nil && c.Status == metav1.ConditionFalse {
		return c.Reason, c.Message
	}
	return "", ""
}

func (p *pass) failRound(format string, args ...any) {
	p.st.Round, p.st.Failure = nil, shorten(fmt.Sprintf(format, args...))
	p.st.Next = new(metav1.NewTime(p.now.Add(retryAfter)).Rfc3339Copy())
}

// recordPublished reports whether the store has the point of a round. A successor may have put
// others after it already.
func (p *pass) recordPublished(round *v1alpha1.ReplicationRound) bool {
	if p.head == nil {
		return false
	}
	points := append([]orders.Handover{{ID: p.head.ID, Number: p.head.Number}}, p.head.Handovers...)
	i := slices.IndexFunc(points, func(h orders.Handover) bool { return h.ID == round.ID })
	if i < 0 {
		return false
	}
	round.Number, round.Owner = points[i].Number, p.st.Site
	p.st.Point, p.st.Round, p.st.Failure = round, nil, ""
	if round.Released {
		p.enter(v1alpha1.PhaseStandby)
	}
	return true
}

// isSlow is the only sign of a volume that is down: its Snapshot does not fail, it waits.
func (p *pass) isSlow(round *v1alpha1.ReplicationRound) bool {
	return round != nil && p.now.Sub(round.Began.Time) > slowIntervals*p.replication.Interval()
}

func (p *pass) describeWait(round *v1alpha1.ReplicationRound) string {
	for _, m := range round.Members {
		if p.snapshotOf(round, m) == nil {
			return fmt.Sprintf("claim %s; see kubectl cask explain %[1]s, and the link to the store", m.Claim)
		}
	}
	return "its upload; see the link to the store, and the store's bandwidth"
}

// isDue reports whether a round may begin. Otherwise the next pass comes in time for it.
func (p *pass) isDue() bool {
	if p.st.Round != nil {
		return false
	}
	if p.st.Next == nil {
		return true
	}
	left := p.st.Next.Sub(p.now)
	if left <= 0 || left > max(retryAfter, p.replication.Interval()) { // the interval was shortened, or the clock set back
		return true
	}
	p.again = min(p.again, left)
	return false
}

// dropSnapshots deletes those that neither the point nor the round has. A standby that is not in
// the point keeps what it has: that may be the last copy of a deleted claim.
func (p *pass) dropSnapshots() {
	spare := map[string]bool{}
	for _, c := range p.filterClaims(func(c claim) bool { return c.volume.Withheld() == v1alpha1.PhaseStandby && !hasMember(p.st.Point, c) }) {
		spare[p.findNewestTaken(c.volume.Name)] = true
	}
	for i := range p.snapshots {
		x := &p.snapshots[i]
		needed := slices.ContainsFunc([]*v1alpha1.ReplicationRound{p.st.Point, p.st.Round}, func(round *v1alpha1.ReplicationRound) bool {
			return round != nil && round.Round == x.Labels[v1alpha1.LabelRound]
		})
		if !needed && !spare[x.Name] && x.DeletionTimestamp == nil {
			p.drop = append(p.drop, x)
		}
	}
}

func (p *pass) findNewestTaken(volume string) (name string) {
	var seq int64
	for i := range p.snapshots {
		if x := &p.snapshots[i]; x.Spec.Volume == volume && x.Taken() && x.DeletionTimestamp == nil && x.Status.Seq > seq {
			name, seq = x.Name, x.Status.Seq
		}
	}
	return name
}
