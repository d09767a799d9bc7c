package verify

import (
	"cmp"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/movers"
	"github.com/cask-storage/cask/internal/rules/backups"
	"github.com/cask-storage/cask/internal/rules/proof"
	"github.com/cask-storage/cask/internal/rules/settings"
)

const (
	day          = 24 * time.Hour
	maxRetry     = time.Hour
	startTimeout = 15 * time.Minute // then a pending mover gives up its turn
	turnInterval = 30 * time.Second
)

// state is everything that the decision about one series depends on.
type state struct {
	now      time.Time // in whole seconds, like the times of a status
	series   string
	store    *v1alpha1.BackupStore        // nil: it does not exist
	progress *v1alpha1.SeriesVerification // nil: the series is new
	points   []string                     // that the series must have
	pod      *corev1.Pod
	busy     bool // the cluster has enough movers that verify

	namespace      string    // that the store must allow; empty: the series has Backups, which it has allowed
	unreadableAt   time.Time // when the last drill began that could not read a backup of the series
	withPrivateKey bool      // the cluster's own key may not open the index
	recheck        bool      // there are points that may build on known damage
}

// plan is what one pass does.
type plan struct {
	progress     v1alpha1.SeriesVerification
	finding      *finding
	start        *proof.VerifyTask
	removePod    bool
	requeueAfter time.Duration // 0: at the next change
}

// finding is what a mover has reported.
type finding struct {
	proof.Verification

	damaged  map[string]bool // for each point of its task
	complete bool            // false: a point that is not named as damaged may still be
}

type pass struct {
	state
	plan
	next    *v1alpha1.SeriesVerification // plan.progress
	every   time.Duration
	request string
}

// decide is the schedule of one series; see the package's doc. Pure.
func decide(s state) plan {
	p := &pass{state: s, every: settings.DefaultVerifyEvery}
	p.next = &p.plan.progress
	if s.store != nil {
		p.every, _ = settings.ParseVerifyEvery(s.store.Spec.VerifyEvery) // the store's condition Ready has the error
		p.request = s.store.Annotations[v1alpha1.AnnotationVerify]
	}
	*p.next = *cmp.Or(s.progress, &v1alpha1.SeriesVerification{Request: p.request}).DeepCopy()
	if p.next.DueAt == nil && p.every > 0 || p.next.RoundStartedAt.IsZero() {
		p.next.RoundStartedAt, p.next.Permille = metav1.NewTime(s.now), 0
	}
	if s.pod != nil {
		p.watchMover()
	} else {
		p.startIfDue()
	}
	if p.next.DueAt = nil; p.every > 0 {
		p.next.DueAt = &metav1.Time{Time: p.next.RoundStartedAt.Add(p.every).Truncate(time.Second)}
	}
	return p.plan
}

// shares is the number of movers in a round.
func (p *pass) shares() int64 { return min(int64((p.every+day-1)/day), proof.Whole) }

// scheduled returns how much of the round should be done at a time, and when more will be.
func (p *pass) scheduled(at time.Time) (permille int32, next time.Time) {
	if p.every == 0 {
		return 0, time.Time{}
	}
	step := p.every / time.Duration(p.shares())
	passed := max(0, min(int64(at.Sub(p.next.RoundStartedAt.Time)/step), p.shares()))
	return int32(passed * proof.Whole / p.shares()), p.next.RoundStartedAt.Add(time.Duration(passed+1) * step)
}

func (p *pass) startIfDue() {
	due, next := p.scheduled(p.now)
	share := due - p.next.Permille
	requested := p.request != "" && p.request != p.next.Request
	suspect := !p.unreadableAt.IsZero() && (p.next.CoveredAt == nil || p.next.CoveredAt.Time.Before(p.unreadableAt))
	if requested || suspect {
		share = proof.Whole
	} else if p.recheck {
		share = max(share, 1)
	}
	switch {
	case share <= 0:
		p.wakeAt(next)
	case p.store == nil:
		p.next.Problem = "the BackupStore does not exist"
	case p.namespace != "" && backups.CheckNamespace(p.store, p.namespace) != nil:
		p.next.Problem = "the BackupStore does not allow the namespace"
	case p.next.RetryAt != nil && p.now.Before(p.next.RetryAt.Time):
		p.wakeAt(p.next.RetryAt.Time)
	case p.busy:
		p.wakeAt(p.now.Add(turnInterval))
	default:
		p.start = &proof.VerifyTask{Series: p.series, Permille: share, Points: p.points}
	}
}

func (p *pass) wakeAt(t time.Time) {
	if !t.IsZero() {
		p.requeueAfter = max(t.Sub(p.now), time.Second)
	}
}

func (p *pass) watchMover() {
	report, ended := movers.Outcome(p.pod)
	waiting, deadline := movers.Waiting(p.pod), p.pod.CreationTimestamp.Add(startTimeout)
	switch {
	case p.next.Mover == string(p.pod.UID), p.pod.DeletionTimestamp != nil && !ended:
		p.removePod = true
		p.wakeAt(p.now.Add(turnInterval)) // its deletion may have to be forced
	case ended && report.Failed():
		p.readFinding(report.Decode)
		p.recordFailure(report.Reason + ": " + report.Message)
	case ended:
		p.recordSuccess(p.readFinding(report.Decode))
	case waiting != "" && !p.now.Before(deadline):
		p.recordFailure(waiting)
	case waiting != "":
		p.wakeAt(deadline)
	}
}

// readFinding returns the mover's task. It is empty if the task or the result cannot be read.
func (p *pass) readFinding(decode func(any) error) proof.VerifyTask {
	task, f := taskOf(p.pod), finding{damaged: map[string]bool{}}
	if decode(&f.Verification) != nil {
		return proof.VerifyTask{}
	}
	for i, point := range task.Points {
		f.damaged[point] = f.Damaged.Has(i)
	}
	p.finding = &f
	return task
}

func (p *pass) recordFailure(problem string) {
	p.next.Mover, p.next.Problem = string(p.pod.UID), problem
	p.next.RetryAt = &metav1.Time{Time: p.now.Add(min(cmp.Or(p.every, maxRetry), maxRetry)).Truncate(time.Second)}
}

func (p *pass) recordSuccess(task proof.VerifyTask) {
	if task.Permille <= 0 {
		p.recordFailure("the task or the report of pod " + p.pod.Name + " cannot be read")
		return
	}
	p.finding.complete = true
	began := startOf(p.pod)
	p.next.Mover, p.next.ReadAt, p.next.Problem, p.next.RetryAt = string(p.pod.UID), &began, "", nil
	// Only what was due counts. Parts that were read early would wait longer than a period for the next round.
	due, _ := p.scheduled(began.Time)
	p.next.Permille += min(task.Permille, max(0, due-p.next.Permille))
	if task.Permille >= proof.Whole {
		p.next.RoundStartedAt, p.next.Permille, p.next.Request = began, proof.Whole, p.pod.Annotations[annotationRequest]
	}
	if p.next.Permille >= proof.Whole {
		p.next.CoveredAt = p.next.RoundStartedAt.DeepCopy()
		p.next.RoundStartedAt, p.next.Permille = began, 0
	}
}
