package verify

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/backups"
	"github.com/cask-storage/cask/internal/rules/proof"
)

// backupReconciler verifies the series of Backups. The name of a request is STORE/SERIES.
type backupReconciler struct{ runner }

// Reconcile is one pass over one series.
func (r backupReconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	return resultOf(r.pass(ctx, req.Name))
}

func (r backupReconciler) pass(ctx context.Context, subject string) (again time.Duration, err error) {
	all, err := r.listBackups(ctx, subject)
	if err != nil {
		return 0, err
	}
	s, holder := readSeries(all)
	if len(s.points) == 0 {
		return r.stop(ctx, subject)
	}
	s.now = time.Now().Truncate(time.Second)
	if s.unreadableAt, err = r.findUnreadable(ctx, subject); err != nil {
		return 0, err
	}
	todo, err := r.plan(ctx, subject, holder.Spec.Store, &s)
	if err != nil {
		return 0, err
	}
	var newlyDamaged []*v1alpha1.Backup
	defer func() { r.tellOwner(ctx, newlyDamaged) }() // also of those before an error: the next pass finds them marked
	for _, c := range planChanges(all, holder, todo) {
		if err := r.cache.Status().Update(ctx, c.next); err != nil {
			return 0, err
		}
		if c.next.Damaged() && !c.old.Damaged() {
			newlyDamaged = append(newlyDamaged, c.next)
		}
	}
	return todo.requeueAfter, r.act(ctx, subject, s, todo)
}

// listBackups returns them newest first. They belong to the cache.
func (r backupReconciler) listBackups(ctx context.Context, subject string) (all []*v1alpha1.Backup, err error) {
	var list v1alpha1.BackupList
	err = r.cache.List(ctx, &list, client.MatchingFields{indexSeries: subject}, client.UnsafeDisableDeepCopy)
	for i := range list.Items {
		all = append(all, &list.Items[i])
	}
	slices.SortFunc(all, proof.NewestFirst)
	return all, err
}

// readSeries also returns the Backup that is to have the progress: the newest that stays. Pure.
func readSeries(all []*v1alpha1.Backup) (s state, holder *v1alpha1.Backup) {
	s.progress = proof.Progress(all)
	var read time.Time
	if s.progress != nil && s.progress.ReadAt != nil {
		read = s.progress.ReadAt.Time
	}
	followsDamage := false
	for _, b := range slices.Backward(all) {
		if b.Pending() || proof.Counts(b) {
			holder, s.series = b, b.Spec.Series
		}
		if proof.Counts(b) {
			s.points = append(s.points, b.Spec.Point)
			s.recheck = s.recheck || followsDamage && !b.Damaged() && !storedAt(b).Before(read)
		}
		if b.Stored() {
			followsDamage = b.Damaged()
		}
	}
	return s, holder
}

func storedAt(b *v1alpha1.Backup) time.Time {
	return meta.FindStatusCondition(b.Status.Conditions, v1alpha1.ConditionReady).LastTransitionTime.Time
}

// change is an update of a Backup's status.
type change struct{ old, next *v1alpha1.Backup }

// planChanges puts the holder last: its progress says that the report is recorded. Pure.
func planChanges(all []*v1alpha1.Backup, holder *v1alpha1.Backup, todo plan) (changes []change) {
	latest := proof.Progress(all)
	var last []change
	for _, b := range all {
		next := b.DeepCopy()
		if proof.Counts(b) {
			markBackup(next, todo)
		}
		switch held := holder.Status.Verification; {
		case b == holder && !equality.Semantic.DeepEqual(held, &todo.progress):
			next.Status.Verification = todo.progress.DeepCopy()
			next.Status.Verification.Revision++
		case b != holder && held == latest && b.DeletionTimestamp == nil:
			next.Status.Verification = nil
		}
		switch {
		case equality.Semantic.DeepEqual(b.Status, next.Status):
		case b == holder:
			last = []change{{b, next}}
		default:
			changes = append(changes, change{b, next})
		}
	}
	return append(changes, last...)
}

func markBackup(b *v1alpha1.Backup, todo plan) {
	if f := todo.finding; f != nil {
		switch damaged, examined := f.damaged[b.Spec.Point]; {
		case damaged && !b.Damaged():
			meta.SetStatusCondition(&b.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionIntact, Status: metav1.ConditionFalse,
				Reason: v1alpha1.ReasonPartsDamaged, Message: "a restore would lack data: " + f.Detail})
		case !damaged && examined && f.complete && b.Damaged(): // its objects are back
			meta.RemoveStatusCondition(&b.Status.Conditions, v1alpha1.ConditionIntact)
		}
	}
	if covered := todo.progress.CoveredAt; covered != nil && storedAt(b).Before(covered.Time) && !b.Damaged() {
		meta.SetStatusCondition(&b.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionIntact, Status: metav1.ConditionTrue,
			Reason: v1alpha1.ReasonPartsVerified, Message: "all of its parts have been read and checked"})
	}
}

// findUnreadable returns when the last drill began that could not read a backup of the series.
func (r backupReconciler) findUnreadable(ctx context.Context, subject string) (last time.Time, err error) {
	var policies v1alpha1.ProtectionPolicyList
	err = r.cache.List(ctx, &policies, client.MatchingFields{indexSeries: subject}, client.UnsafeDisableDeepCopy)
	for i := range policies.Items {
		if t := listUnreadable(&policies.Items[i])[subject]; t.After(last) {
			last = t
		}
	}
	return last, err
}

// listUnreadable has the series in which a policy's drills have met damage, and when they began.
func listUnreadable(policy *v1alpha1.ProtectionPolicy) map[string]time.Time {
	found := map[string]time.Time{}
	if policy.Status.Proof == nil {
		return found
	}
	for _, c := range policy.Status.Proof.Claims {
		if d := c.LastDrill; d != nil && d.Reason == proof.ReasonUnreadable {
			if id, err := backups.ParseID(d.Backup); err == nil {
				found[id.Store+"/"+id.Series] = d.StartedAt.Time
			}
		}
	}
	return found
}

// maxNamed bounds the backups that an event names.
const maxNamed = 5

// tellOwner writes an event about the claim, also if that is deleted. Backups have cluster scope,
// so the owner of a namespace may not see them.
func (r backupReconciler) tellOwner(ctx context.Context, damaged []*v1alpha1.Backup) {
	if len(damaged) == 0 || damaged[0].Spec.Source.Claim.Name == "" {
		return
	}
	slices.SortFunc(damaged, proof.NewestFirst)
	var times []string
	for _, b := range damaged[:min(len(damaged), maxNamed)] {
		times = append(times, b.Spec.Source.TakenAt.UTC().Format(time.RFC3339))
	}
	if more := len(damaged) - maxNamed; more > 0 {
		times = append(times, fmt.Sprintf("and %d older ones", more))
	}
	of := damaged[0].Spec.Source.Claim
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: of.Namespace, Name: of.Name}}
	_ = r.cache.Get(ctx, client.ObjectKeyFromObject(claim), claim) // for its UID, if it has one
	r.events.Eventf(claim, corev1.EventTypeWarning, v1alpha1.ReasonBackupDamaged,
		"damaged backups in store %s, taken at %s; the next backup sends again what the volume still has", damaged[0].Spec.Store, strings.Join(times, ", "))
}
