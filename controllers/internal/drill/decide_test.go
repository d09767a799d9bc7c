package drill

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/proof"
	"github.com/cask-storage/cask/internal/sys/seedtest"
)

func (w *world) expect(outcomes, proven string) {
	w.Helper()
	w.outcomes = nil
	w.settle()
	if got := strings.Join(w.outcomes, ", "); got != outcomes || w.reasonOf(v1alpha1.ConditionProven) != proven {
		w.Errorf("got %q and %s, want %q and %s", got, w.reasonOf(v1alpha1.ConditionProven), outcomes, proven)
	}
}

func (w *world) request() {
	w.policy.Annotations = map[string]string{v1alpha1.AnnotationDrillNow: w.now.String()}
}

var outcomeOf = map[string]string{
	sound: "Passed", dirtyLog: "Passed",
	lostPart: "Failed BackupUnreadable", wrongKey: "Failed WrongKey", otherData: "Failed DataDiffers", brokenFS: "Failed FileSystemDamaged",
	brokenLog: "Failed FileSystemDamaged", noMount: "Failed NotMountable", jobFails: "Failed JobFailed", jobHangs: "Failed TimedOut",
	noRoom: "NotRun NotProvisioned", storeAway: "NotRun TimedOut", checkOOM: "NotRun CannotCheck", noNode: "NotRun TimedOut",
	overQuota: "NotRun Refused", freePV: "NotRun OtherVolume", noKeyAtAll: "NotRun NoPrivateKey",
}

func TestOutcomes(t *testing.T) {
	for trouble, outcome := range outcomeOf {
		t.Run(trouble, func(t *testing.T) {
			w := newWorld(t, 1, "data")
			w.setJob("data-drill-p")
			w.trouble["data"] = trouble
			word, _, _ := strings.Cut(outcome, " ")
			w.expect("data "+outcome, "Drill"+word)
			if e := w.policy.Status.Proof.Of("data"); (e.ProvenBackupAt != nil) != (word == v1alpha1.DrillPassed) {
				t.Errorf("proven: %v", e.ProvenBackupAt)
			}
		})
	}
}

func TestSteps(t *testing.T) {
	w := newWorld(t, 1, "ext4", "raw", "xfs")
	w.trouble["xfs"] = dirtyLog
	w.setJob("ext4-drill-p")
	w.expect("ext4 Passed, raw Passed, xfs Passed", reasonPassed)
	for claim, want := range map[string]string{"ext4": "Check Job ", "raw": "", "xfs": "Check Replay Recheck "} {
		var names []string
		for _, step := range w.policy.Status.Proof.Of(claim).LastDrill.Steps {
			if names = append(names, step.Name); step.Seconds <= 0 {
				t.Errorf("%s: %+v", claim, step)
			}
		}
		if got, want := strings.Join(names, " "), "Provision Restore Compare "+want+"Cleanup"; got != want {
			t.Errorf("%s: got %s, want %s", claim, got, want)
		}
	}
}

// TestUnits: claims share a drill, and so its outcome, only in a group or for the Job.
func TestUnits(t *testing.T) {
	const bad = " Failed DataDiffers"
	for want, change := range map[string]func(*world){
		"a Passed, b" + bad + ", c Passed":    func(*world) {},
		"a Passed, b" + bad + ", c" + bad:     func(w *world) { w.setJob("b-drill-p", "c-drill-p") },
		"a" + bad + ", b" + bad + ", c" + bad: func(w *world) { w.policy.Spec.Together = true },
		"a" + bad + ", b" + bad:               func(w *world) { w.policy.Spec.Together, w.claims[2].lastGood = true, "" },
	} {
		w := newWorld(t, 1, "a", "b", "c")
		w.trouble["b"] = otherData
		change(w)
		w.expect(want, v1alpha1.ReasonDrillFailed)
	}
}

func TestJobIsRefused(t *testing.T) {
	for want, change := range map[string]func(*world){
		"does not exist":         func(w *world) { w.cronJob = nil },
		"does not allow":         func(w *world) { w.cronJob.Annotations[v1alpha1.AnnotationDrill] = "another" },
		"spec.suspend":           func(w *world) { w.cronJob.Spec.Suspend = nil },
		"mounts claim data;":     func(w *world) { w.setJob("data-drill-p", "data") },
		"mounts claim x-drill-p": func(w *world) { w.setJob("x-drill-p") },
		"must mount 1 to 32":     func(w *world) { w.setJob() },
	} {
		for _, midway := range []bool{false, true} {
			w := newWorld(t, 1, "data")
			w.setJob("data-drill-p")
			for midway && len(w.have.pods) == 0 {
				w.step()
			}
			change(w)
			w.expect("data NotRun InvalidJob", reasonNotRun)
			if got := w.policy.Status.Proof.Of("data").LastDrill.Message; !strings.Contains(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	}
}

// TestSchedule follows one claim through some days.
func TestSchedule(t *testing.T) {
	w := newWorld(t, 1, "data")
	w.claims[0].lastGood = ""
	w.expect("", "NotDrilledYet")
	w.now = w.now.Add(26 * time.Hour)
	w.expect("", "DrillOverdue")
	w.claims[0].lastGood, w.busy = "newest", true
	w.expect("", "DrillOverdue")
	w.busy, w.trouble["data"] = false, brokenFS
	w.expect("data Failed FileSystemDamaged", v1alpha1.ReasonDrillFailed)

	w.trouble["data"] = overQuota
	w.request()
	w.expect("data NotRun Refused", v1alpha1.ReasonDrillFailed) // it clears no failure
	w.trouble["data"], w.now = sound, w.now.Add(retryInterval)
	w.expect("data Passed", reasonPassed)
	if again := decide(w.state).requeueAfter; w.now.Add(again).Format(time.TimeOnly) != "03:00:00" {
		t.Errorf("the next pass is at %v", w.now.Add(again))
	}

	w.policy.Spec.Paused, w.now = true, w.now.AddDate(0, 0, 9)
	w.expect("", reasonPassed)
	w.policy.Spec.Paused = false
	w.expect("", reasonPassed)
	w.now = w.now.AddDate(0, 0, 9) // the operator was down
	w.expect("data Passed", reasonPassed)
	w.claims[0].volume, w.policy.Annotations = "another", nil
	w.expect("", "NotDrilledYet")
	w.policy.Spec.Drill = nil
	if w.expect("", ""); w.policy.Status.Proof != nil {
		t.Errorf("left: %+v", w.policy.Status.Proof)
	}
}

func TestSpelling(t *testing.T) {
	for _, c := range []struct{ schedule, timeout, want string }{
		{" @Weekly\r\n", "", ""}, {"0 3 * * SUN", " 2 Days", ""}, {"@daily", "90m", ""},
		{"sunday", "", `"30 2 * * *"`}, {"@daily", "6", "such as 36h"}, {"@daily", "59s", "between 1m and 7d"}, {"@daily", "8d", "between 1m and 7d"},
	} {
		w := newWorld(t, 1, "data")
		w.policy.Spec.Drill = &v1alpha1.Drill{Schedule: c.schedule, Timeout: c.timeout}
		got := decide(w.state).status.Conditions[0]
		if (got.Reason == "InvalidDrill") != (c.want != "") || !strings.Contains(got.Message, c.want) {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

func TestVerified(t *testing.T) {
	w := newWorld(t, 1, "a", "b")
	good := &v1alpha1.Backup{Spec: v1alpha1.BackupSpec{Source: &v1alpha1.BackupSource{}}}
	bad := good.DeepCopy()
	bad.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionIntact, Status: metav1.ConditionFalse}}
	w.claims[0].backups = proof.Summary{Newest: good, Read: true, DueAt: w.now}
	for want, s := range map[string]proof.Summary{
		"Verified":           {Newest: good, Read: true, DueAt: w.now.Add(time.Second - proof.Slack)},
		"VerificationLate":   {Newest: good, Read: true, DueAt: w.now.Add(-proof.Slack)},
		"NotVerifiedYet":     {Newest: good, DueAt: w.now},
		"VerificationOff":    {Newest: good, Read: true},
		"OlderBackupDamaged": {Newest: good, Damaged: []*v1alpha1.Backup{bad}},
		"BackupDamaged":      {Newest: bad, Damaged: []*v1alpha1.Backup{bad}},
	} {
		w.claims[1].backups = s
		if w.policy.Status = decide(w.state).status; w.reasonOf(v1alpha1.ConditionVerified) != want {
			t.Errorf("got %+v, want %s", w.policy.Status.Conditions, want)
		}
	}
}

// TestOwnership: a copy of a temporary claim keeps its label and its annotations.
func TestOwnership(t *testing.T) {
	for _, c := range []struct {
		namespace, name, role string
		ours                  bool
	}{
		{"shop", "data-drill-p", roleClaim, true}, {"shop", "data-restored", roleClaim, false}, {"other", "data-drill-p", roleClaim, false},
		{"shop", "data-drill-p", "", false}, {"shop", "cask-drill-1", roleAlias, false}, {"cask-system", "cask-drill-1", roleAlias, true},
	} {
		o := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: c.namespace, Name: c.name,
			Labels: map[string]string{v1alpha1.LabelDrill: c.role}, Annotations: map[string]string{annotationPolicy: "shop/p"}}}
		if _, ours := policyOf(o, "cask-system"); ours != c.ours {
			t.Errorf("%+v: %v", c, ours)
		}
	}
	s, long := newWorld(t, 1).state, strings.Repeat("a.", 126)
	if a, b := s.claimName(long+"a"), s.claimName(long+"b"); a == b || len(validation.IsDNS1123Subdomain(a)) > 0 {
		t.Errorf("long names become %s and %s", a, b)
	}
}

// TestRandom disturbs drills at any moment. The world checks each plan and each result.
func TestRandom(t *testing.T) {
	seed, troubles := seedtest.Choose(t), slices.Sorted(maps.Keys(outcomeOf))
	for round := range uint64(40) {
		t.Run(fmt.Sprint(seed+round), func(t *testing.T) {
			w := newWorld(t, seed+round, "a", "b", "raw")
			w.policy.Spec.Together = w.soon()
			if w.soon() {
				w.setJob("a-drill-p", "raw-drill-p")
			}
			for _, c := range w.claims {
				if w.soon() {
					w.trouble[c.name] = troubles[w.random.IntN(len(troubles))]
				}
			}
			original := w.policy.DeepCopy()
			for range 400 {
				w.step()
				w.disturb(original)
			}
			if w.soon() {
				w.policy = nil
			}
			w.settle()
			clear(w.trouble)
			w.policy = original
			w.request()
			w.settle()
			if got := w.reasonOf(v1alpha1.ConditionProven); got != reasonPassed {
				t.Errorf("without trouble: %+v", w.policy.Status)
			}
		})
	}
}

func (w *world) disturb(original *v1alpha1.ProtectionPolicy) {
	deleted := &metav1.Time{Time: w.now}
	switch n := w.random.IntN(150); {
	case n == 0:
		w.policy = nil
	case n < 6 && w.policy == nil, n == 1: // created again, without its status
		w.policy = original.DeepCopy()
		w.request()
	case w.policy == nil:
	case n == 2:
		w.policy.Spec.Drill = nil
	case n == 3:
		w.policy.Spec.Paused = !w.policy.Spec.Paused
	case n < 9:
		w.policy.Spec = *original.Spec.DeepCopy()
		w.request()
	case n == 9: // the operator is down
		w.now = w.now.Add(time.Duration(w.random.IntN(7200)) * time.Second)
	case n == 10 && len(w.have.claims) > 0:
		w.have.claims[0].DeletionTimestamp = deleted
	case n == 11 && w.have.job != nil:
		w.have.job.DeletionTimestamp = deleted
	case n == 12 && len(w.have.aliasClaims) > 0:
		w.have.aliasClaims[0].DeletionTimestamp = deleted
	case n < 16 && len(w.have.pods) > 0:
		w.have.pods[0].DeletionTimestamp = deleted
	case n < 20 && len(w.have.pods) > 0:
		w.have.pods[0].Status = corev1.PodStatus{Phase: corev1.PodFailed, Reason: "Evicted"}
	}
}
