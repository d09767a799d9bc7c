package drill

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

var steps = []string{v1alpha1.DrillProvision, v1alpha1.DrillRestore, v1alpha1.DrillCompare, v1alpha1.DrillCheck,
	v1alpha1.DrillReplay, v1alpha1.DrillRecheck, v1alpha1.DrillJob, v1alpha1.DrillCleanup}

// takesPart reports whether a step has work for a member.
func takesPart(run *v1alpha1.DrillRun, step string, m v1alpha1.DrillMember) bool {
	switch step {
	case v1alpha1.DrillCheck:
		return !m.Block
	case v1alpha1.DrillReplay, v1alpha1.DrillRecheck:
		return m.NeedsReplay
	case v1alpha1.DrillJob:
		return run.CronJob != ""
	}
	return true
}

func nextStep(run *v1alpha1.DrillRun) string {
	rest := steps[slices.Index(steps, run.Step)+1:]
	return rest[slices.IndexFunc(rest, func(step string) bool {
		return slices.ContainsFunc(run.Members, func(m v1alpha1.DrillMember) bool { return takesPart(run, step, m) })
	})]
}

// progress is how far a step is. The zero value means that it has succeeded.
type progress struct {
	end     *verdict
	waiting string
	working bool // it waits for the restored data, and not for the cluster
}

// advance takes at most one step. The next one sees objects that were read for it.
func (p *pass) advance() {
	run := p.proof.Running
	p.wakeAt(p.now.Add(pollInterval))
	if run.Step == v1alpha1.DrillCleanup {
		p.endIfClean(run)
		return
	}
	now := p.evaluate(run)
	if now.end == nil && now.waiting != "" {
		now.end = p.checkTime(run, now)
	}
	switch {
	case now.end != nil:
		p.enterStep(run, v1alpha1.DrillCleanup)
		p.recordResult(run, *now.end)
	case now.waiting != "":
		run.Waiting = fmt.Sprintf("%.*s", maxMessage, now.waiting)
	default:
		if p.enterStep(run, nextStep(run)); run.Step == v1alpha1.DrillCleanup {
			p.recordResult(run, verdict{outcome: v1alpha1.DrillPassed, message: describePass(run)})
		}
	}
}

func (p *pass) evaluate(run *v1alpha1.DrillRun) (all progress) {
	switch {
	case p.rules == nil:
		return progress{end: giveUp("Canceled", "spec.drill was removed or is invalid")}
	case p.refusal != "":
		return progress{end: giveUp("Refused", "%s", p.refusal)}
	case !slices.Contains(steps, run.Step) || len(run.Members) == 0:
		return progress{end: giveUp(reasonInterrupted, "this release cannot continue the step %q", run.Step)}
	}
	for i := range run.Members {
		one := p.evaluateMember(run, &run.Members[i])
		if one.end != nil {
			return one
		}
		if all.waiting == "" || one.working && !all.working {
			all = one
		}
	}
	if all.waiting == "" && run.Step == v1alpha1.DrillJob {
		return p.evaluateJob(run)
	}
	return all
}

// provisionTimeout is how long a drill waits for room.
const provisionTimeout = 10 * time.Minute

func (p *pass) checkTime(run *v1alpha1.DrillRun, now progress) *verdict {
	deadline := run.StartedAt.Add(p.rules.timeout)
	switch {
	case run.Step == v1alpha1.DrillProvision && p.now.Sub(run.StartedAt.Time) >= min(provisionTimeout, p.rules.timeout):
		return giveUp("NotProvisioned", "%s", now.waiting)
	case p.now.Before(deadline):
		return nil
	case now.working:
		return fail("TimedOut", "after %v, in step %s: %s; if that is normal, raise spec.drill.timeout", p.rules.timeout, run.Step, now.waiting)
	}
	return giveUp("TimedOut", "after %v, in step %s: %s", p.rules.timeout, run.Step, now.waiting)
}

func (p *pass) enterStep(run *v1alpha1.DrillRun, step string) {
	run.Steps = append(run.Steps, v1alpha1.DrillStep{Name: run.Step, Seconds: max(0, int64(p.now.Sub(run.StepStartedAt.Time).Seconds()))})
	run.Step, run.StepStartedAt, run.Waiting = step, metav1.NewTime(p.now), ""
}

func describePass(run *v1alpha1.DrillRun) string {
	done := []string{"restored", "compared with the backup"}
	if slices.ContainsFunc(run.Members, func(m v1alpha1.DrillMember) bool { return !m.Block }) {
		done = append(done, "file system checked")
	}
	if run.CronJob != "" {
		done = append(done, "Job of CronJob "+run.CronJob+" completed")
	}
	return strings.Join(done, ", ")
}

// recordResult gives each member the result. It comes before the cleanup, which others can delay.
func (p *pass) recordResult(run *v1alpha1.DrillRun, v verdict) {
	var names []string
	for _, m := range run.Members {
		names = append(names, m.Claim)
		if e := p.proof.Of(m.Claim); e != nil && e.Volume == m.Volume && p.policy.Spec.Drill != nil {
			e.LastDrill = &v1alpha1.DrillResult{Outcome: v.outcome, Reason: v.reason, Message: v.message,
				Backup: m.Backup, StartedAt: run.StartedAt, Request: run.Request, Steps: slices.Clone(run.Steps)}
			p.drawConclusions(e, m)
		}
	}
	e := map[string]event{
		v1alpha1.DrillPassed: {typ: corev1.EventTypeNormal, reason: reasonPassed},
		v1alpha1.DrillFailed: {typ: corev1.EventTypeWarning, reason: v1alpha1.ReasonDrillFailed},
		v1alpha1.DrillNotRun: {typ: corev1.EventTypeWarning, reason: reasonNotRun},
	}[v.outcome]
	e.message = fmt.Sprintf("drill of %s, after %v: %s", strings.Join(names, ", "), p.now.Sub(run.StartedAt.Time), v.message)
	p.events = append(p.events, e)
}

func (p *pass) drawConclusions(e *v1alpha1.ClaimProof, m v1alpha1.DrillMember) {
	result := e.LastDrill
	switch result.Outcome {
	case v1alpha1.DrillPassed:
		e.Failure, e.ProvenBackupAt = "", m.TakenAt.DeepCopy()
	case v1alpha1.DrillFailed:
		e.Failure = result.Message
	}
	if e.NextDrill == nil { // paused, or invalid
		return
	}
	next := p.rules.after(p.now)
	if retry := p.now.Add(retryInterval); result.Outcome == v1alpha1.DrillNotRun && len(result.Steps) <= 1 && retry.Before(next) {
		next = retry
	}
	if e.NextDrill = (&metav1.Time{Time: next}); result.Outcome == v1alpha1.DrillPassed {
		e.OverdueAt = p.rules.overdueAt(p.now)
	}
}

// volumeTimeout is how long the cleanup waits for volumes. A user can keep one, by a snapshot or by
// removing the label of its claim.
const volumeTimeout = 10 * time.Minute

// endIfClean also waits for the volumes, because the next drill may need their room.
func (p *pass) endIfClean(run *v1alpha1.DrillRun) {
	run.Waiting = ""
	for _, m := range run.Members {
		exists := p.have.pvs[m.Restored] != nil || p.have.volumes[m.Restored] != nil
		if exists && p.now.Sub(run.StepStartedAt.Time) < volumeTimeout {
			run.Waiting = "volume " + m.Restored + " is being deleted"
		}
	}
	for _, c := range p.have.claims {
		run.Waiting = "claim " + c.Name + " is being deleted; if this persists, delete the pods that use it"
	}
	if !p.have.empty() || run.Waiting != "" {
		run.Waiting = cmp.Or(run.Waiting, "the pods of the drill are being deleted")
		return
	}
	p.enterStep(run, "")
	for _, m := range run.Members {
		if e := p.proof.Of(m.Claim); e != nil && e.LastDrill != nil && e.LastDrill.StartedAt.Equal(&run.StartedAt) {
			e.LastDrill.Steps = slices.Clone(run.Steps)
		}
	}
	p.proof.Running = nil
}
