package volume

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/bin"
)

// A volume in the recycle bin (internal/rules/bin) is kept up like any unused one: it sleeps, and
// is repaired, moved and protected from drains. It is purged when its time ends, or when another
// volume needs its space (reclaim.go).

const reasonPurged = "Purged"

// expiry is gathered when the time of a volume has ended by the operator's clock.
type expiry struct {
	serverTime time.Time
	pv         *corev1.PersistentVolume // as State.PV
}

// readExpiry reads what a purge depends on, past the cache.
func (r *Reconciler) readExpiry(ctx context.Context, s *State) error {
	until, expires := bin.Until(s.Volume)
	if !expires || s.Now.Before(until) {
		return nil
	}
	var err error
	if s.expiry.serverTime, err = r.readServerTime(ctx); err != nil || s.expiry.serverTime.Before(until) {
		return err
	}
	pvs, err := r.newGatherer().listPersistentVolumes(ctx, s.Volume.Name)
	s.expiry.pv = findKeepingPV(pvs)
	return err
}

// readServerTime returns the API server's clock, which stamps even an object that it does not store.
func (r *Reconciler) readServerTime(ctx context.Context) (time.Time, error) {
	probe := &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Name: "cask-clock", Namespace: r.Settings.Namespace},
		InvolvedObject: corev1.ObjectReference{Namespace: r.Settings.Namespace},
	}
	if err := r.Client.Create(ctx, probe, client.DryRunAll); err != nil {
		return time.Time{}, fmt.Errorf("read the clock of the API server: %w", err)
	}
	return probe.CreationTimestamp.Time, nil
}

// reviewBin maintains the condition of a volume in the bin. It reports whether the volume is purged now.
func (p *pass) reviewBin() bool {
	v := p.Volume
	if !bin.Holds(v) {
		if v.DeletionTimestamp == nil && bin.Condition(p.want) != nil {
			meta.RemoveStatusCondition(&p.want.Conditions, v1alpha1.ConditionDeleting)
		}
		return false
	}
	noted := metav1.Condition{Type: v1alpha1.ConditionDeleting, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonInRecycleBin, LastTransitionTime: p.timestamp()}
	if bin.Condition(p.want) == nil {
		meta.SetStatusCondition(&p.want.Conditions, noted)
		p.plan.Events = append(p.plan.Events, Event{Reason: noted.Reason, Message: fmt.Sprintf("claim %s was deleted; volume %s is in the recycle bin", v.Spec.Claim, v.Name)})
	}
	keptFor := "until it is purged by hand"
	if until, expires := bin.Until(&v1alpha1.Volume{ObjectMeta: v.ObjectMeta, Spec: v.Spec, Status: *p.want}); expires {
		if keptFor = p.whyNotExpired(until); keptFor == "" {
			p.plan.purges = append(p.plan.purges, purge{v, fmt.Sprintf("volume %s of the deleted claim %s is purged after %s in the recycle bin", v.Name, v.Spec.Claim, v.Spec.KeepDeleted.Duration)})
			return true
		}
	}
	p.finding(noted.Type, noted.Status, noted.Reason, fmt.Sprintf(
		"claim %s was deleted, and its data is kept %s; to bring it back: kubectl cask undelete %s; to delete it now: kubectl cask purge %[3]s", v.Spec.Claim, keptFor, v.Name))
	return false
}

// whyNotExpired says for how long a volume is still kept. It returns "" if it is to be purged.
func (p *pass) whyNotExpired(until time.Time) string {
	keptFor := "until " + until.UTC().Format(time.RFC3339)
	switch pv := p.expiry.pv; {
	case !p.passed(until, 0):
		return keptFor + ", or until another volume needs its space"
	case p.expiry.serverTime.Before(until):
		keptFor += " by the clock of the API server, which is behind that of the operator"
	case pv != nil && bin.KeepsData(*pv):
		keptFor = "while PersistentVolume " + pv.Name + " exists"
	default:
		return ""
	}
	p.again(retryDeletion)
	return keptFor
}

// purge is the deletion of a volume in the bin, with the event that tells of it.
type purge struct {
	volume  *v1alpha1.Volume // read only
	message string
}

// applyPurges fails with a conflict at a volume that has changed, as by an undelete.
func (r *Reconciler) applyPurges(ctx context.Context, of *v1alpha1.Volume, purges []purge) error {
	for _, x := range purges {
		if err := r.deleteAll(ctx, []client.Object{x.volume.DeepCopy()}, metav1.DeletePropagationBackground); err != nil {
			return err
		}
		if x.volume.Name == of.Name {
			r.Events.Event(of, corev1.EventTypeNormal, reasonPurged, x.message)
			continue
		}
		r.Events.Event(x.volume, corev1.EventTypeWarning, reasonPurgedForSpace, x.message)
		r.Events.Event(of, corev1.EventTypeNormal, reasonPurgedForSpace, x.message)
	}
	return nil
}
