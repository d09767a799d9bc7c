package replication

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/backup/orders"
	"github.com/cask-storage/cask/internal/rules/pv"
)

func (r *Reconciler) gather(ctx context.Context, o *v1alpha1.Replication) (s state, err error) {
	s = state{fresh: strings.ToLower(rand.Text()[:8]), replication: o}
	selector, wrong := metav1.LabelSelectorAsSelector(&o.Spec.Selector)
	if wrong != nil {
		selector, s.report = labels.Nothing(), orders.Report{Reason: "InvalidSelector", Message: "correct the selector: " + wrong.Error()}
	} else if err := r.askMover(ctx, &s); err != nil {
		return s, err
	}
	if s.claims, err = r.listClaims(ctx, o, selector); err != nil {
		return s, err
	}
	var snapshots v1alpha1.SnapshotList
	if err := r.Client.List(ctx, &snapshots, client.MatchingFields{indexLabel: labelOfObject(o)}); err != nil {
		return s, err
	}
	var volumes v1alpha1.VolumeList
	if err := r.Client.List(ctx, &volumes, client.MatchingFields{indexLabel: labelOfObject(o)}); err != nil {
		return s, err
	}
	var attachments storagev1.VolumeAttachmentList
	if err := r.Client.List(ctx, &attachments, client.UnsafeDisableDeepCopy); err != nil {
		return s, err
	}
	s.snapshots, s.labelled, s.attachments, s.now = snapshots.Items, volumes.Items, attachments.Items, time.Now()
	if o.Status.Phase == v1alpha1.PhaseResyncing {
		s.kept = r.listKept(ctx, o)
	}
	return s, nil
}

func (r *Reconciler) listClaims(ctx context.Context, o *v1alpha1.Replication, selector labels.Selector) ([]claim, error) {
	var all corev1.PersistentVolumeClaimList
	if err := r.Client.List(ctx, &all, client.InNamespace(o.Namespace), client.UnsafeDisableDeepCopy); err != nil {
		return nil, fmt.Errorf("list claims: %w", err)
	}
	var claims []claim
	for i := range all.Items {
		pvc := &all.Items[i]
		c := claim{pvc: pvc, selected: selector.Matches(labels.Set(pvc.Labels)) && pvc.Labels[v1alpha1.LabelDrill] == ""}
		if err := r.readVolume(ctx, o, &c); err != nil {
			return nil, fmt.Errorf("claim %s: %w", pvc.Name, err)
		}
		claims = append(claims, c)
	}
	slices.SortFunc(claims, func(a, b claim) int { return cmp.Compare(a.pvc.Name, b.pvc.Name) })
	return claims, nil
}

// readVolume trusts only a PersistentVolume that names the claim too: anyone can name one in a claim.
func (r *Reconciler) readVolume(ctx context.Context, o *v1alpha1.Replication, c *claim) error {
	if c.pvc.Status.Phase == "" || c.pvc.Status.Phase == corev1.ClaimPending {
		return nil
	}
	var bound corev1.PersistentVolume
	if err := r.Client.Get(ctx, client.ObjectKey{Name: c.pvc.Spec.VolumeName}, &bound); client.IgnoreNotFound(err) != nil {
		return err
	}
	name := pv.VolumeOf(&bound)
	switch ref := bound.Spec.ClaimRef; {
	case ref == nil || ref.UID != c.pvc.UID:
		c.unfit = "has lost its PersistentVolume"
		return nil
	case name == "":
		c.unfit = "belongs to another driver"
		return nil
	}
	v := new(v1alpha1.Volume)
	err := r.Client.Get(ctx, client.ObjectKey{Name: name}, v)
	steady := o.Status.Phase == v1alpha1.PhasePrimary || o.Status.Phase == v1alpha1.PhaseStandby
	if err == nil && !steady && (c.selected || siteOf(v, o.Origin()) != "") { // a step may rely on a label that was there earlier too
		v = new(v1alpha1.Volume)
		err = r.API.Get(ctx, client.ObjectKey{Name: name}, v)
	}
	if apierrors.IsNotFound(err) {
		c.unfit = "has lost its Volume"
		return nil
	}
	c.volume, c.fsType, c.address = v, bound.Spec.CSI.FSType, r.snapshotsAddress(v)
	return err
}

// A cluster may lack this kind, so it is unstructured and not cached.
var kindVolumeSnapshot = schema.GroupVersionKind{Group: "snapshot.storage.k8s.io", Version: "v1", Kind: "VolumeSnapshot"}

// listKept returns nothing after an error. The attempt to create them then reports it.
func (r *Reconciler) listKept(ctx context.Context, o *v1alpha1.Replication) map[string]kept {
	var all unstructured.UnstructuredList
	all.SetGroupVersionKind(kindVolumeSnapshot.GroupVersion().WithKind("VolumeSnapshotList"))
	if r.API.List(ctx, &all, client.InNamespace(o.Namespace), client.MatchingLabels{v1alpha1.LabelReplication: labelOfObject(o)}) != nil {
		return nil
	}
	found := map[string]kept{}
	for _, x := range all.Items {
		ready, _, _ := unstructured.NestedBool(x.Object, "status", "readyToUse")
		problem, _, _ := unstructured.NestedString(x.Object, "status", "error", "message")
		found[x.GetName()] = kept{ready: ready && x.GetDeletionTimestamp() == nil, problem: problem}
	}
	return found
}

func buildVolumeSnapshot(o *v1alpha1.Replication, k keepRequest) *unstructured.Unstructured {
	x := &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{
		"volumeSnapshotClassName": o.Spec.SnapshotClassName, "source": map[string]any{"persistentVolumeClaimName": k.claim}}}}
	x.SetGroupVersionKind(kindVolumeSnapshot)
	x.SetNamespace(o.Namespace)
	x.SetName(k.name)
	x.SetLabels(map[string]string{v1alpha1.LabelReplication: labelOfObject(o)})
	return x
}
