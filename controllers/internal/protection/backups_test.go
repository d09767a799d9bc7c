package protection

import (
	"fmt"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/scheme"
)

// TestBackups: claim a has backups from 10 to 12 o'clock. Only the last has its Backup object.
func TestBackups(t *testing.T) {
	pending := func(reason string, age time.Duration) func(*state, *v1alpha1.Backup) {
		return func(f *state, b *v1alpha1.Backup) {
			f.now, f.snapshots[0].ready = noon.Add(age), false
			b.Status.Conditions[0].Status, b.Status.Conditions[0].Reason = metav1.ConditionFalse, reason
		}
	}
	for name, c := range map[string]struct {
		change func(*state, *v1alpha1.Backup)
		want   string // taken, deleted, the reasons of Protected and EnoughSpace
	}{
		"the pool is short": {func(f *state, _ *v1alpha1.Backup) { f.claims[0].short = "p" }, "[] [] OnSchedule EnoughSpace"},
		"the pool is short, and an older class was local": {func(f *state, _ *v1alpha1.Backup) { f.claims[0].short, f.snapshots[1].class = "p", "local" },
			"[] [a11] OnSchedule PoolShort"},
		"a long upload":         {pending(v1alpha1.ReasonUploading, 30*time.Minute), "[] [] OnSchedule EnoughSpace"},
		"a very long upload":    {pending(v1alpha1.ReasonUploading, 3*day), "[] [] Late EnoughSpace"},
		"the store is away":     {pending("StoreUnavailable", 5*time.Hour), "[] [] Late EnoughSpace"},
		"it is away for a day":  {pending("StoreUnavailable", day), "[[a]] [a12] Late EnoughSpace"},
		"abandoned":             {pending(v1alpha1.ReasonAbandoned, 30*time.Minute), "[[a]] [a12] OnSchedule EnoughSpace"},
		"stored, not yet ready": {func(f *state, _ *v1alpha1.Backup) { f.snapshots[0].ready = false }, "[] [] OnSchedule EnoughSpace"},
		"an incomplete one does not replace the last whole one": {func(f *state, b *v1alpha1.Backup) { f.policy.Spec.Keep.Last, b.Status.LostBytes = 1, 4096 },
			"[] [a10] OnSchedule EnoughSpace"},
		"only an incomplete one": {func(f *state, b *v1alpha1.Backup) {
			f.snapshots, f.policy.Spec.Keep.Last, b.Status.LostBytes = f.snapshots[:1], 0, 4096
		}, "[] [] Late EnoughSpace"},
	} {
		f := hourly()
		f.claims, f.snapshots = f.claims[:1], []snapshot{f.snapshots[0], f.snapshots[2], f.snapshots[4]}
		f.snapshots[0].uid = "u"
		b := &v1alpha1.Backup{ObjectMeta: metav1.ObjectMeta{Name: "snapshot-u", CreationTimestamp: metav1.NewTime(noon)}}
		b.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue, LastTransitionTime: b.CreationTimestamp}}
		c.change(&f, b)
		r := Reconciler{Client: fake.NewClientBuilder().WithScheme(scheme.New()).WithIndex(b, indexRequest, requestOf).WithObjects(b).Build()}
		if err := r.findBackups(t.Context(), &f); err != nil {
			t.Fatal(err)
		}
		p := decide(f)
		reason := func(typ string) string { return meta.FindStatusCondition(p.status.Conditions, typ).Reason }
		if got := fmt.Sprintf("%v %v %s %s", p.take, p.delete, reason(v1alpha1.ConditionProtected), reason(v1alpha1.ConditionEnoughSpace)); got != c.want {
			t.Errorf("%s: %s; want %s", name, got, c.want)
		}
	}
}
