package protection

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// +kubebuilder:rbac:groups=cask.storage,resources=backups,verbs=get;list;watch

// stuckTimeout is how long a backup may be in trouble without progress. A newer one then replaces it.
const stuckTimeout = 24 * time.Hour

// indexRequest is the index of Backups by requestOf.
const indexRequest = "request"

// requestOf returns the name under which csi-snapshotter has asked for a Backup.
func requestOf(o client.Object) []string {
	return []string{cmp.Or(o.GetLabels()[v1alpha1.LabelGroup], o.GetName())}
}

// findBackups adds what the Backups behind snapshots say.
func (r *Reconciler) findBackups(ctx context.Context, f *state) error {
	prefix, classes := "snapshot-", map[string]bool{}
	if f.policy.Spec.Together {
		prefix = "groupsnapshot-"
	}
	for i := range f.snapshots {
		x := &f.snapshots[i]
		var found v1alpha1.BackupList
		if err := r.Client.List(ctx, &found, client.MatchingFields{indexRequest: prefix + x.uid}, client.UnsafeDisableDeepCopy); err != nil {
			return fmt.Errorf("list backups: %w", err)
		}
		x.readBackups(found.Items, f.now)
		classes[x.class] = classes[x.class] || x.inStore
	}
	for i := range f.snapshots { // an object that was restored has another UID
		f.snapshots[i].inStore = classes[f.snapshots[i].class]
	}
	return nil
}

func (x *snapshot) readBackups(all []v1alpha1.Backup, now time.Time) {
	for i := range all {
		b := &all[i]
		x.inStore = true
		if b.DeletionTimestamp != nil || b.Reason() == v1alpha1.ReasonAbandoned {
			continue
		}
		x.incomplete = x.incomplete || b.Status.LostBytes > 0
		active := b.CreationTimestamp.Time
		if at := b.Status.ProgressAt; at != nil {
			active = at.Time
		}
		if c := meta.FindStatusCondition(b.Status.Conditions, v1alpha1.ConditionReady); c != nil && b.Stored() {
			active = c.LastTransitionTime.Time
		} else if c != nil && b.InTrouble() {
			x.problem = c.Reason + ": " + c.Message
		} else {
			active, x.problem = now, cmp.Or(x.problem, "it is being uploaded")
		}
		x.uploading = x.uploading || now.Sub(active) < stuckTimeout
	}
}

// keepsOnlyBackups reports whether a claim has backups of this policy, and no snapshot in its pools.
func (p *pass) keepsOnlyBackups(claim string) (only bool) {
	for _, x := range p.snapshots {
		if slices.Contains(x.claims, claim) {
			if !x.inStore {
				return false
			}
			only = true
		}
	}
	return only
}
