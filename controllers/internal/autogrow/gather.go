package autogrow

import (
	"context"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	storagehelpers "k8s.io/component-helpers/storage/volume"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/lookup"
	"github.com/cask-storage/cask/internal/rules/attachments"
	"github.com/cask-storage/cask/internal/rules/growth"
	"github.com/cask-storage/cask/internal/rules/pv"
)

const (
	indexVolume    = "autogrow.volume"    // of PersistentVolumes: the name of their Volume
	indexExpanding = "autogrow.expanding" // of claims: "true" while they are being expanded
)

func addIndexes(ctx context.Context, indexer client.FieldIndexer) error {
	return errors.Join(
		indexer.IndexField(ctx, &corev1.PersistentVolume{}, indexVolume, func(o client.Object) []string {
			return []string{pv.VolumeOf(o.(*corev1.PersistentVolume))}
		}),
		indexer.IndexField(ctx, &corev1.PersistentVolumeClaim{}, indexExpanding, func(o client.Object) []string {
			return []string{fmt.Sprint(growth.IsExpanding(o.(*corev1.PersistentVolumeClaim)))}
		}))
}

// gather returns a state without a claim if none is bound to the volume.
func (r *Reconciler) gather(ctx context.Context, v *v1alpha1.Volume) (s growth.State, err error) {
	s.Volume = v
	if s.Claim, err = r.findClaim(ctx, v.Name); s.Claim == nil {
		return s, err
	}
	class := client.ObjectKey{Name: storagehelpers.GetPersistentVolumeClaimClass(s.Claim)}
	if s.Class, err = lookup.Find[storagev1.StorageClass](ctx, r.Client, class); err != nil || v.Spec.Attachment == nil {
		return s, err
	}
	event, err := lookup.Find[corev1.Event](ctx, r.Client, client.ObjectKey{Namespace: r.Namespace, Name: attachments.EventName(v.Spec.Attachment.Node)})
	if event != nil {
		report, _ := attachments.Decode(event)
		s.Fullness = report.FindFullness(v)
	}
	return s, err
}

// findClaim follows the PersistentVolumes. The Volume's spec.claim names only its first claim.
func (r *Reconciler) findClaim(ctx context.Context, volume string) (*corev1.PersistentVolumeClaim, error) {
	var all corev1.PersistentVolumeList
	if err := r.Client.List(ctx, &all, client.MatchingFields{indexVolume: volume}); err != nil {
		return nil, err
	}
	var found *corev1.PersistentVolumeClaim
	for _, p := range all.Items {
		ref := p.Spec.ClaimRef
		if ref == nil {
			continue
		}
		claim, err := lookup.Find[corev1.PersistentVolumeClaim](ctx, r.Client, client.ObjectKey{Namespace: ref.Namespace, Name: ref.Name})
		if err != nil {
			return nil, err
		}
		if claim == nil || claim.UID != ref.UID || claim.Spec.VolumeName != p.Name || claim.Status.Phase != corev1.ClaimBound {
			continue
		}
		if found == nil || claim.Spec.VolumeName < found.Spec.VolumeName { // of several, the same one in each pass
			found = claim
		}
	}
	return found, nil
}

// checkRoom returns the condition that says why an expansion would fail now, or nil.
func (r *Reconciler) checkRoom(ctx context.Context, e growth.Expansion) (*metav1.Condition, error) {
	var pools v1alpha1.StoragePoolList
	if err := r.Client.List(ctx, &pools, client.UnsafeDisableDeepCopy); err != nil {
		return nil, err
	}
	others, err := r.listExpansions(ctx)
	if err != nil {
		return nil, err
	}
	return growth.CheckRoom(e, pools.Items, others), nil
}

func (r *Reconciler) listExpansions(ctx context.Context) (expansions []growth.Expansion, err error) {
	var claims corev1.PersistentVolumeClaimList
	if err := r.Client.List(ctx, &claims, client.MatchingFields{indexExpanding: "true"}); err != nil {
		return nil, err
	}
	for i := range claims.Items {
		for _, request := range r.listVolumeOfClaim(ctx, &claims.Items[i]) {
			v, err := lookup.Find[v1alpha1.Volume](ctx, r.Client, request.NamespacedName)
			if err != nil {
				return nil, err
			}
			if v != nil {
				expansions = append(expansions, growth.Expansion{Volume: v, Size: growth.Request(&claims.Items[i])})
			}
		}
	}
	return expansions, nil
}
