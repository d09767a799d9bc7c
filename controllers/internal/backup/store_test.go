package backup

import (
	"errors"
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/app/moverd/task"
	"github.com/cask-storage/cask/internal/rules/mover"
)

// endedPod is a mover that has ended a minute ago.
func endedPod(m resources.Mover, report mover.Report, now time.Time) *corev1.Pod {
	pod := resources.DefaultSettings().MoverPod(*withJob(m, job{Attempt: 1}))
	endPod(pod, report, now.Add(-time.Minute))
	return pod
}

func describeStep(conditions []metav1.Condition, s step) (text string) {
	for _, c := range conditions {
		text += c.Reason + " "
	}
	return text + fmt.Sprintf("start=%t remove=%t", s.start != nil, s.remove)
}

func TestDecideStore(t *testing.T) {
	ended := func(name string, report mover.Report) func(*storeState) {
		return func(s *storeState) {
			s.pods = []corev1.Pod{*endedPod(resources.Mover{Name: name, Store: s.store}, report, s.now)}
		}
	}
	probe, denied := probeName("vault"), mover.Report{Reason: mover.ReasonDenied}
	for name, c := range map[string]struct {
		change func(*storeState)
		want   string
	}{
		"ready":                 {func(*storeState) {}, "Probed start=false remove=false"},
		"new":                   {func(s *storeState) { s.store.Status = v1alpha1.BackupStoreStatus{} }, "Probing start=true remove=false"},
		"edited":                {func(s *storeState) { s.store.Generation++ }, "Probing start=true remove=false"},
		"edited during a probe": {func(s *storeState) { ended(probe, mover.Report{})(s); s.store.Generation++ }, "Probing start=false remove=true"},
		"invalid":               {func(s *storeState) { s.store.Spec.Bandwidth = "1Gbit/s" }, "InvalidSettings start=false remove=false"},
		"pod refused":           {func(s *storeState) { s.store.Generation, s.refused = 2, errors.New("quota") }, "MoverCannotStart start=false remove=false"},
		"probed":                {ended(probe, task.ReportOf(mover.Probed{ConditionalWrites: true}, nil)), "Probed Supported start=false remove=true"},
		"no conditional writes": {ended(probe, task.ReportOf(mover.Probed{}, nil)), "Probed Unsupported start=false remove=true"},
		"denied":                {ended(probe, denied), "AccessDenied start=false remove=true"},
		"denied just now":       {func(s *storeState) { ended(probe, denied)(s); s.now = s.now.Add(-time.Minute) }, "AccessDenied start=false remove=false"},
		"an upload was denied":  {ended("other", denied), "Probed start=true remove=false"},
		"before the last probe": {func(s *storeState) {
			ended("other", denied)(s)
			s.store.Status.ProbedAt.Time = s.now.Add(-30 * time.Second)
		}, "Probed start=false remove=false"},
		"a volume is down": {ended("other", mover.Report{Reason: mover.ReasonSource}), "Probed start=false remove=false"},
	} {
		s := storeState{now: time.Now(), store: readyStore()}
		s.store.Status.Conditions[0].Reason, s.store.Status.ProbedAt = "Probed", new(metav1.NewTime(s.now.Add(-day)))
		c.change(&s)
		if p := decideStore(s); describeStep(p.status.Conditions, p.step) != c.want {
			t.Errorf("%s: %s; want %s", name, describeStep(p.status.Conditions, p.step), c.want)
		}
	}
}

func TestDecideImport(t *testing.T) {
	ended := func(report mover.Report) func(*importState) {
		return func(s *importState) { s.pod = endedPod(resources.Mover{Store: s.store}, report, s.now) }
	}
	for name, c := range map[string]struct {
		change func(*importState)
		want   string
		delete bool
	}{
		"new":             {func(*importState) {}, "Queued start=true remove=false", false},
		"read-only store": {func(s *importState) { s.store.Status.Conditions[0].Status = metav1.ConditionFalse }, "Queued start=true remove=false", false},
		"no store":        {func(s *importState) { s.store = nil }, "start=false remove=false", true},
		"a newer store":   {func(s *importState) { s.store.CreationTimestamp.Time = s.now.Add(time.Second) }, "start=false remove=false", true},
		"found":           {ended(task.ReportOf(mover.Described{Size: 1 << 20}, nil)), "Stored start=false remove=true", false},
		"no size":         {ended(mover.Report{}), "MoverFailed start=false remove=true", false},
		"store is away":   {ended(mover.Report{Reason: mover.ReasonUnavailable}), "StoreUnavailable start=false remove=true", false},
		"absent":          {ended(mover.Report{Reason: mover.ReasonNotFound}), "Abandoned start=false remove=true", false},
		"absent for long": {func(s *importState) {
			ended(mover.Report{Reason: mover.ReasonNotFound})(s)
			s.now = s.now.Add(absentAge)
		}, "Abandoned start=false remove=true", true},
	} {
		s := importState{now: time.Now(), store: readyStore(), backup: new(v1alpha1.Backup)}
		s.backup.CreationTimestamp.Time = s.now
		c.change(&s)
		if p := decideImport(s); describeStep(p.backup.Status.Conditions, p.step) != c.want || p.delete != c.delete {
			t.Errorf("%s: %s, delete=%t; want %s", name, describeStep(p.backup.Status.Conditions, p.step), p.delete, c.want)
		}
	}
}
