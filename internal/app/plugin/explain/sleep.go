package explain

import (
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// describeSleep says whether the volume sleeps, and what keeps it from that. It returns "" for a
// volume that is in use or never sleeps.
func describeSleep(f *Facts) string {
	s := f.Volume.Status.Sleep
	switch {
	case s == nil || s.Phase == v1alpha1.PhaseAwake && f.Volume.InUse():
		return ""
	case s.Phase == v1alpha1.PhaseAsleep && s.Reason != "":
		return fmt.Sprintf("asleep for %s; it wakes when it has its turn, because %s", f.age(s.Since.Time), s.Message)
	case s.Phase == v1alpha1.PhaseAsleep:
		return fmt.Sprintf("asleep for %s: it has no pods, and wakes when it is needed", f.age(s.Since.Time))
	case s.Phase == v1alpha1.PhaseFallingAsleep:
		return "falling asleep: its target stops"
	case s.Phase == v1alpha1.PhaseWaking:
		return "waking: " + s.Message
	}
	return "awake: " + s.Message
}

// sleepFindings is about a volume that should wake and does not.
func sleepFindings(f *Facts) []Finding {
	if f.Volume == nil || f.Volume.Status.Sleep == nil || f.deleting() {
		return nil
	}
	s := f.Volume.Status.Sleep
	pods := f.condition(v1alpha1.ConditionPodsReady, metav1.ConditionFalse)
	switch {
	case s.Reason == "BadAnnotation":
		return one("follow the message", "The volume does not sleep: %s.", s.Message)
	case s.Phase == v1alpha1.PhaseWaking && pods != nil:
		return one("follow the message, or wait", "The volume has been waking for %s: %s.", f.age(s.Since.Time), pods.Message)
	case resting(f.Volume) && f.Volume.InUse():
		return one("check that the operator is running: "+f.quoteKubectl("get deploy cask-operator"), "The volume is attached, but the operator has not begun to wake it.")
	}
	return nil
}

// sleepingReplicaCause is about a replica of a sleeping volume whose node and pool work.
func sleepingReplicaCause(r v1alpha1.VolumeReplica) (cause, next string) {
	if r.Reason == v1alpha1.ReasonNodeTainted {
		return r.Message, "remove the taint, or add a toleration to StoragePool " + r.Pool
	}
	return said(r, "it gets its data when the volume wakes"), "wait: the volume wakes for that when it has its turn"
}

// resting reports whether a volume lacks its target on purpose.
func resting(v *v1alpha1.Volume) bool {
	return v.Status.Asleep() || v.Status.SleepPhase() == v1alpha1.PhaseFallingAsleep
}
