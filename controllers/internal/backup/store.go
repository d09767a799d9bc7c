package backup

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/movers"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/internal/rules/settings"
)

// lastProbeRetry bounds how long a corrected Secret goes unnoticed. Secrets are not watched.
const lastProbeRetry = 5 * time.Minute

// storeReasons are the failures of any mover that put the store in doubt.
var storeReasons = []string{mover.ReasonInvalid, mover.ReasonDenied, mover.ReasonUnavailable, mover.ReasonFull}

func probeName(store string) string { return movers.Name("probe", store) }

// storeState is everything that a decision about one store depends on.
type storeState struct {
	now     time.Time
	store   *v1alpha1.BackupStore
	pods    []corev1.Pod // its probe, and the movers of its series
	refused error
}

type storePlan struct {
	status v1alpha1.BackupStoreStatus
	probe  *corev1.Pod
	step
}

// decideStore probes a store until it is ready, and again when a backup fails there. Pure.
func decideStore(s storeState) storePlan {
	p := storePlan{status: *s.store.Status.DeepCopy()}
	if i := slices.IndexFunc(s.pods, func(pod corev1.Pod) bool { return pod.Name == probeName(s.store.Name) }); i >= 0 {
		p.probe = &s.pods[i]
	}
	set := func(typ string, status metav1.ConditionStatus, t trouble) {
		meta.SetStatusCondition(&p.status.Conditions, metav1.Condition{Type: typ, Status: status, Reason: t.reason, Message: t.message, ObservedGeneration: s.store.Generation})
	}
	if c := meta.FindStatusCondition(p.status.Conditions, v1alpha1.ConditionReady); c == nil || c.ObservedGeneration != s.store.Generation {
		set(v1alpha1.ConditionReady, metav1.ConditionUnknown, trouble{"Probing", "a mover tries the bucket"})
		meta.RemoveStatusCondition(&p.status.Conditions, v1alpha1.ConditionConditionalWrites)
	}
	r := runOf(p.probe)
	_, invalid := settings.StoreOf(s.store.Spec)
	switch {
	case r != nil && (!r.isFor(s.store) || r.pod.DeletionTimestamp != nil):
		p.stop(r, s.now)
	case invalid != nil:
		set(v1alpha1.ConditionReady, metav1.ConditionFalse, trouble{mover.ReasonInvalid, invalid.Error()})
	case r != nil && r.ended:
		p.recordProbe(r, s.now, set)
	case r != nil:
		if why := p.whyStalled(r, s.now); why != "" {
			set(v1alpha1.ConditionReady, metav1.ConditionFalse, trouble{reasonMoverWaits, why})
		}
	case meta.IsStatusConditionTrue(p.status.Conditions, v1alpha1.ConditionReady) && !s.isInDoubt():
	case s.refused != nil:
		set(v1alpha1.ConditionReady, metav1.ConditionFalse, trouble{reasonMoverWaits, s.refused.Error()})
	default:
		p.start = withJob(resources.Mover{Name: probeName(s.store.Name), Store: s.store, Command: mover.CommandProbe}, job{})
	}
	return p
}

// isInDoubt reports whether a mover has failed at the store since the last probe. It allows one
// probe in firstRetry, whatever the clocks of the nodes say.
func (s storeState) isInDoubt() bool {
	last := s.store.Status.ProbedAt
	return last == nil || s.now.Sub(last.Time) >= firstRetry && slices.ContainsFunc(s.pods, func(pod corev1.Pod) bool {
		r := runOf(&pod)
		return r.counts() && slices.Contains(storeReasons, r.report.Reason) && r.endedAt.After(last.Time)
	})
}

func (p *storePlan) recordProbe(r *run, now time.Time, set func(string, metav1.ConditionStatus, trouble)) {
	p.status.ProbedAt = &metav1.Time{Time: r.endedAt}
	if r.report.Failed() {
		set(v1alpha1.ConditionReady, metav1.ConditionFalse, r.trouble())
		failing := r.endedAt.Sub(meta.FindStatusCondition(p.status.Conditions, v1alpha1.ConditionReady).LastTransitionTime.Time)
		p.stopAt(r, r.endedAt.Add(min(max(failing, firstRetry), lastProbeRetry)), now)
		return
	}
	var found mover.Probed
	_ = r.report.Decode(&found) // without a result nothing is promised
	set(v1alpha1.ConditionReady, metav1.ConditionTrue, trouble{"Probed", "the bucket can be read and written"})
	if found.ConditionalWrites {
		set(v1alpha1.ConditionConditionalWrites, metav1.ConditionTrue, trouble{"Supported", "the service honors If-None-Match"})
	} else {
		set(v1alpha1.ConditionConditionalWrites, metav1.ConditionFalse, trouble{"Unsupported",
			"the service does not honor If-None-Match: backups work, but rely on each series having one mover; replication is refused"})
	}
	p.stop(r, now)
}
