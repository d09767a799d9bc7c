package backup

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/mover"
)

const (
	maintenanceInterval = 24 * time.Hour
	maxOverdue          = time.Hour // then maintenance goes before uploads
	maxDeletions        = 200       // of one mover
)

// maintenance is the state of a series. One of its Backups carries it in its status.
type maintenance struct {
	dueAt    *time.Time // nil: there is nothing to expire, collect or lock
	failures int32
	trouble  trouble
}

func (m *maintenance) dueBy(at time.Time) {
	if m.dueAt == nil || at.Before(*m.dueAt) {
		m.dueAt = &at
	}
}

func isLive(b *v1alpha1.Backup) bool { return b.DeletionTimestamp == nil }

func isKept(b *v1alpha1.Backup) bool { return isLive(b) && b.Stored() }

// carrier is the newest Backup that is not deleted, or else the newest.
func (p *pass) carrier() (newest *v1alpha1.Backup) {
	for _, b := range p.all {
		if newest == nil || isLive(b) || !isLive(newest) {
			newest = b
		}
	}
	return newest
}

// readMaintenance looks at all Backups, because the carrier may have just changed.
func (p *pass) readMaintenance() (m maintenance) {
	for _, b := range p.all {
		if at := b.Status.MaintainAt; at != nil {
			m.dueBy(at.Time)
		}
		m.failures = max(m.failures, b.Status.MaintenanceFailures)
		if c := meta.FindStatusCondition(b.Status.Conditions, v1alpha1.ConditionMaintained); c != nil {
			m.trouble = trouble{c.Reason, c.Message}
		}
	}
	if m.dueAt == nil && p.needsLocks() {
		m.dueBy(p.now)
	}
	return m
}

// writeMaintenance puts the carrier first. So the state is never lost between two writes.
func (p *pass) writeMaintenance() {
	carrier := p.carrier()
	for _, b := range p.all {
		if b != carrier {
			b.Status.MaintainAt, b.Status.MaintenanceFailures = nil, 0
			meta.RemoveStatusCondition(&b.Status.Conditions, v1alpha1.ConditionMaintained)
			p.plan.backups = append(p.plan.backups, b)
		}
	}
	if carrier == nil {
		return
	}
	st := &carrier.Status
	st.MaintainAt, st.MaintenanceFailures = nil, p.care.failures
	if at := p.care.dueAt; at != nil {
		st.MaintainAt = &metav1.Time{Time: at.Truncate(time.Second)}
	}
	if p.care.trouble.exists() {
		setFalse(&st.Conditions, v1alpha1.ConditionMaintained, p.care.trouble)
	} else {
		meta.RemoveStatusCondition(&st.Conditions, v1alpha1.ConditionMaintained)
	}
	p.plan.backups = slices.Insert(p.plan.backups, 0, carrier)
}

func (p *pass) needsLocks() bool {
	return p.store != nil && p.store.Spec.LockDays > 0 && slices.ContainsFunc(p.all, isKept)
}

// interval leaves half of the shortest lock for retries.
func (p *pass) interval() time.Duration {
	if p.store != nil && p.store.Spec.LockDays == 1 {
		return maintenanceInterval / 2
	}
	return maintenanceInterval
}

func (p *pass) isOverdue() bool {
	return p.care.failures == 0 && p.care.dueAt != nil && p.now.Sub(*p.care.dueAt) > maxOverdue
}

func (p *pass) reportMaintenance(t trouble) {
	if t.reason != v1alpha1.ReasonQueued {
		p.care.trouble = t
	}
}

// planMaintenance returns a mover if there are deletions to record, or if the series is due.
func (p *pass) planMaintenance() *resources.Mover {
	task, j := mover.Maintain{Series: p.key.series}, job{Attempt: p.care.failures + 1}
	for _, b := range p.all {
		if !isLive(b) && b.Reason() != v1alpha1.ReasonDeleted && len(j.Delete) < maxDeletions {
			task.Delete, j.Delete = append(task.Delete, b.Spec.Point), append(j.Delete, b.UID)
		}
	}
	isDue := p.care.dueAt != nil && p.hasPassed(*p.care.dueAt)
	if !isDue && len(j.Delete) == 0 {
		return nil
	}
	isFull := p.isStoreFull()
	if why := p.storeTrouble(); why.exists() && !isFull {
		p.reportMaintenance(why)
		return nil
	}
	task.Final = !slices.ContainsFunc(p.all, isLive)
	task.Full = isDue || isFull || task.Final
	task.Hold = slices.ContainsFunc(p.restoring, func(point string) bool {
		return p.findBackup(func(b *v1alpha1.Backup) bool { return isKept(b) && b.Spec.Point == point }) == nil
	})
	m := p.newMover(mover.CommandMaintain, task)
	m.Identity, j.Full = p.care.trouble.reason == mover.ReasonKey, task.Full
	return withJob(m, j)
}

func (p *pass) isStoreFull() bool {
	if p.store == nil {
		return false
	}
	c := meta.FindStatusCondition(p.store.Status.Conditions, v1alpha1.ConditionReady)
	return c != nil && c.Reason == mover.ReasonFull
}

func (p *pass) recordMaintenance() {
	r := p.run
	if r.report.Failed() {
		p.care.failures, p.care.trouble = r.Attempt, r.trouble()
		return
	}
	for _, uid := range r.Delete {
		if b := p.backupOf(uid); b != nil {
			setNotReady(b, trouble{v1alpha1.ReasonDeleted, "it is deleted; this object stays until the last data of its series has expired"})
		}
	}
	var done mover.Maintained
	_ = r.report.Decode(&done) // without a result the series is not settled
	p.care.failures, p.care.trouble = 0, trouble{}
	if r.Full {
		p.care.dueAt = nil
	}
	if !r.Full || !done.Settled || p.needsLocks() {
		p.care.dueBy(r.endedAt.Add(p.interval()))
	}
}
