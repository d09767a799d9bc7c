// Package claims creates a PersistentVolume and a claim for a Volume that exists.
//
//	what is there                                    what Bind does
//	-----------------------------------------------  ------------------------------------------
//	nothing                                          It creates the PersistentVolume, then the claim.
//	what an earlier call has created                 It creates the rest.
//	a PersistentVolume that has never had its claim  It reserves it for this claim.
//	a PersistentVolume that is bound or released     It fails. Kubernetes may be deleting a released one.
//	another claim of that name                       It fails with ErrTaken, and changes nothing.
//	no namespace                                     It fails, and changes nothing.
package claims

import (
	"context"
	"errors"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/pv"
)

// ErrTaken is the class of the error for a name that another claim has.
var ErrTaken = errors.New("another claim has that name")

// ParseName reads NAME or NAMESPACE/NAME as people type it.
func ParseName(text, namespace string) (types.NamespacedName, error) {
	name := strings.ToLower(strings.TrimSpace(text))
	if before, after, both := strings.Cut(name, "/"); both {
		namespace, name = strings.TrimSpace(before), strings.TrimSpace(after)
	}
	if len(validation.IsDNS1123Label(namespace))+len(validation.IsDNS1123Subdomain(name)) > 0 {
		return types.NamespacedName{}, fmt.Errorf("%.100q is not the name of a claim: write NAME or NAMESPACE/NAME, with letters, digits and '-'", text)
	}
	return types.NamespacedName{Namespace: namespace, Name: name}, nil
}

// Check returns the error that Bind would return, and changes nothing.
func Check(ctx context.Context, c client.Client, v *v1alpha1.Volume, b pv.Binding) error {
	return Bind(ctx, client.NewDryRunClient(c), v, b)
}

// Bind creates the objects of a binding. It does not wait until Kubernetes has bound them.
func Bind(ctx context.Context, c client.Client, v *v1alpha1.Volume, b pv.Binding) error {
	volume, claim := b.Objects(v)
	var have corev1.PersistentVolumeClaim
	err := c.Get(ctx, b.Claim(), &have)
	exists := err == nil
	if exists && (have.Spec.VolumeName != volume.Name || have.DeletionTimestamp != nil) {
		return fmt.Errorf("claim %s: %w", b.Claim(), ErrTaken)
	}
	if apierrors.IsNotFound(err) { // a quota or a missing namespace must not leave a PersistentVolume behind
		err = c.Create(ctx, claim.DeepCopy(), client.DryRunAll)
	}
	if err != nil {
		return fmt.Errorf("claim %s: %w", b.Claim(), err)
	}
	if err := reserve(ctx, c, volume, have.UID); err != nil || exists {
		return err
	}
	if err = c.Create(ctx, claim); apierrors.IsAlreadyExists(err) {
		err = ErrTaken
	}
	if err != nil {
		return fmt.Errorf("claim %s: %w", b.Claim(), err)
	}
	return nil
}

// reserve creates the PersistentVolume, or takes over the one of an earlier call. claim is the UID
// of its claim, if that exists.
func reserve(ctx context.Context, c client.Client, want *corev1.PersistentVolume, claim types.UID) error {
	want.Spec.ClaimRef.UID = claim // a claim that was bound before accepts no other reference
	var have corev1.PersistentVolume
	err := c.Get(ctx, client.ObjectKeyFromObject(want), &have)
	switch ref := have.Spec.ClaimRef; {
	case apierrors.IsNotFound(err):
		err = c.Create(ctx, want)
	case err != nil:
	case pv.VolumeOf(&have) != pv.VolumeOf(want):
		err = errors.New("it belongs to another volume")
	case have.DeletionTimestamp != nil:
		err = errors.New("it is being deleted; try again when it is gone")
	case ref == nil || ref.UID == "":
		have.Spec.ClaimRef, have.Spec.PersistentVolumeReclaimPolicy = want.Spec.ClaimRef, want.Spec.PersistentVolumeReclaimPolicy
		err = c.Update(ctx, &have)
	case ref.UID != claim:
		err = fmt.Errorf("it is or was bound to claim %s/%s; if that is gone, set its reclaim policy to Retain and delete it", ref.Namespace, ref.Name)
	}
	if err != nil {
		return fmt.Errorf("PersistentVolume %s: %w", want.Name, err)
	}
	return nil
}
