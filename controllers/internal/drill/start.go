package drill

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// findDue returns the claim that has waited longest for a drill that can start now, or nil. It
// uses the recorded status, so that the reconciler can ask before it reads the sources.
func (s state) findDue() *claim {
	if s.policy == nil || s.running() != nil || !s.have.empty() {
		return nil
	}
	var first *claim
	var since metav1.Time
	request := s.policy.Annotations[v1alpha1.AnnotationDrillNow]
	for i, c := range s.claims {
		e := s.policy.Status.Proof.Of(c.name)
		if e == nil || e.Volume != c.volume || e.NextDrill == nil || c.lastGood == "" {
			continue
		}
		var last v1alpha1.DrillResult
		if e.LastDrill != nil {
			last = *e.LastDrill
		}
		requested := request != "" && request != last.Request
		if due := requested || !e.NextDrill.After(s.now); due && (first == nil || last.StartedAt.Before(&since)) {
			first, since = &s.claims[i], last.StartedAt
		}
	}
	return first
}

// unit is the claims of one drill.
type unit struct {
	claims  []claim
	cronJob string // empty if the Job mounts none of them
	blocker *verdict
}

// chooseUnit adds to a claim its group, and the claims that the Job mounts with it.
func (s state) chooseUnit(due claim) (u unit) {
	names := map[string]bool{}
	for _, c := range s.claims {
		names[c.name] = c.name == due.name || s.policy.Spec.Together && c.lastGood == due.lastGood
	}
	if name := s.policy.Spec.Drill.CronJob; name != "" {
		var all, mounted []string
		for _, c := range s.claims {
			all = append(all, c.name)
		}
		mounted, u.blocker = s.checkCronJob(name, all)
		if slices.ContainsFunc(mounted, func(c string) bool { return names[c] }) {
			u.cronJob = name
			for _, c := range mounted {
				names[c] = true
			}
		}
	}
	u.claims = slices.DeleteFunc(slices.Clone(s.claims), func(c claim) bool { return !names[c.name] })
	return u
}

func (p *pass) startIfDue() {
	due := p.findDue()
	if due == nil || p.rules == nil || p.policy.Spec.Paused {
		return
	}
	if p.busy {
		p.wakeAt(p.now.Add(turnInterval))
		return
	}
	u, now := p.chooseUnit(*due), metav1.NewTime(p.now)
	run := &v1alpha1.DrillRun{StartedAt: now, Request: p.policy.Annotations[v1alpha1.AnnotationDrillNow],
		CronJob: u.cronJob, Step: v1alpha1.DrillProvision, StepStartedAt: now}
	for _, c := range u.claims {
		from := p.sources[c.name]
		from.member.Claim, from.member.Volume, from.member.Keeps = c.name, c.volume, c.lastGood
		run.Members = append(run.Members, from.member)
		if u.blocker == nil {
			u.blocker = from.blocker
		}
	}
	if u.blocker != nil {
		p.recordResult(run, *u.blocker)
		return
	}
	p.proof.Running = run
}
