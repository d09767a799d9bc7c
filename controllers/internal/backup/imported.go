package backup

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/movers"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/mover"
)

// An imported Backup remembers an answer of the bucket for this long. The CSI controller creates
// it again when it is needed.
const (
	importedAge = 24 * time.Hour
	absentAge   = 2 * time.Minute
)

func describeName(b *v1alpha1.Backup) string { return movers.Name("describe", b.Name, string(b.UID)) }

// importState is everything that a decision about one imported Backup depends on.
type importState struct {
	now     time.Time
	backup  *v1alpha1.Backup
	store   *v1alpha1.BackupStore // nil: it does not exist
	pod     *corev1.Pod
	refused error
}

type importPlan struct {
	backup *v1alpha1.Backup // with the status that it should have
	delete bool
	step
}

// decideImport asks the bucket about a backup. A restore waits for that, so it needs no turn. Nor
// does it need a store that is ready: credentials that only read fail the probe. Pure.
func decideImport(s importState) importPlan {
	b, r := s.backup.DeepCopy(), runOf(s.pod)
	p := importPlan{backup: b}
	if s.store == nil || s.store.CreationTimestamp.After(b.CreationTimestamp.Time) { // a new store may have another bucket
		p.delete = true
		return p
	}
	if r.counts() && b.Pending() {
		recordImport(b, r)
	}
	switch {
	case r != nil && (!b.Pending() || !r.isFor(s.store) || r.pod.DeletionTimestamp != nil):
		p.stop(r, s.now)
	case r != nil && r.ended:
		p.stopAt(r, r.retryAt(), s.now)
	case r != nil:
		if why := p.whyStalled(r, s.now); why != "" {
			setNotReady(b, trouble{reasonMoverWaits, why})
		}
	case !b.Pending():
	case s.refused != nil:
		setNotReady(b, trouble{reasonMoverWaits, s.refused.Error()})
	default:
		task := mover.Describe{Series: b.Spec.Series, Point: b.Spec.Point, Member: b.Spec.Member}
		// The back-off stays short, because a person may be correcting a Secret.
		p.start = withJob(resources.Mover{Name: describeName(b), Store: s.store, Owner: resources.OwnedBy(b, "Backup"), Command: mover.CommandDescribe, Task: task},
			job{Attempt: min(b.Status.Failures+1, 4)})
		if b.Status.Failures == 0 {
			setNotReady(b, trouble{v1alpha1.ReasonQueued, "a mover looks for it in the bucket"})
		}
	}
	end := b.CreationTimestamp.Add(importedAge)
	if b.Reason() == v1alpha1.ReasonAbandoned {
		end = b.CreationTimestamp.Add(absentAge)
	}
	p.delete = !s.now.Before(end)
	p.againAt(end, s.now)
	return p
}

func recordImport(b *v1alpha1.Backup, r *run) {
	var found mover.Described
	switch {
	case r.report.Reason == mover.ReasonNotFound:
		setNotReady(b, trouble{v1alpha1.ReasonAbandoned, r.report.Message})
	case r.report.Failed():
		b.Status.Failures = r.Attempt
		setNotReady(b, r.trouble())
	case r.report.Decode(&found) != nil || found.Size <= 0:
		b.Status.Failures = r.Attempt
		setNotReady(b, trouble{mover.ReasonFailed, "pod " + r.pod.Name + " has not reported the size"})
	default:
		b.Status.Claim, b.Status.Size, b.Status.TakenAt = found.Claim, resource.NewQuantity(found.Size, resource.BinarySI), &metav1.Time{Time: found.TakenAt.Truncate(time.Second)}
		setStored(b, found)
	}
}
