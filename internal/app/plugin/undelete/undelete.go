package undelete

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/plugin/claims"
	"github.com/cask-storage/cask/internal/rules/bin"
	"github.com/cask-storage/cask/internal/rules/pv"
)

const pollInterval = 200 * time.Millisecond

// ErrPurged is the class of the error for a volume that can no longer be brought back.
var ErrPurged = errors.New("it has been purged")

// BindingFor returns how a volume gets a claim of this name. The zero name stands for the last one.
func BindingFor(v *v1alpha1.Volume, name types.NamespacedName) (pv.Binding, error) {
	if name.Name == "" {
		var err error
		if name, err = claims.ParseName(v.Spec.Claim, ""); err != nil {
			return pv.Binding{}, fmt.Errorf("the claim of volume %s is not known; name one with --as", v.Name)
		}
	}
	if known := pv.BindingOf(v); known != nil {
		return known.For(name), nil
	}
	return pv.Binding{}.For(name), nil
}

// Run brings a volume of the bin back, and returns the claim that is bound to it. From then on
// nothing purges the volume. After an error it can be called again.
func Run(ctx context.Context, c client.Client, v *v1alpha1.Volume, b pv.Binding) (types.NamespacedName, error) {
	j := job{Client: c, name: v.Name, uid: v.UID, binding: b}
	err := wait.PollUntilContextCancel(ctx, pollInterval, true, func(ctx context.Context) (bool, error) {
		done, err := j.step(ctx)
		if apierrors.IsConflict(err) {
			return false, nil
		}
		return done, err
	})
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("stopped while waiting %s; to finish, run: kubectl cask undelete %s: %w", j.waitsFor, v.Name, ctx.Err())
	}
	if err != nil {
		return types.NamespacedName{}, fmt.Errorf("volume %s: %w", v.Name, err)
	}
	return j.bound, nil
}

type job struct {
	client.Client
	name    string
	uid     types.UID
	binding pv.Binding

	waitsFor string
	bound    types.NamespacedName
}

// step does what comes next, by what the API server has now.
func (j *job) step(ctx context.Context) (done bool, err error) {
	j.waitsFor = "for the API server"
	v, pvs, err := read(ctx, j, j.name, j.uid)
	if err != nil {
		return false, err
	}
	if slices.ContainsFunc(pvs, isBeingReclaimed) { // until then the provisioner may call DeleteVolume again
		j.waitsFor = "until cask-csi-controller has deleted the former PersistentVolume"
		return false, nil
	}
	if j.bound, err = j.findBoundClaim(ctx, pvs); err != nil {
		return false, err
	}
	unchanged := client.MergeFromWithOptions(v.DeepCopy(), client.MergeFromWithOptimisticLock{})
	if j.bound.Name != "" {
		bin.TakeOut(v, j.bound.String())
		bin.Forget(v)
		return true, j.Patch(ctx, v, unchanged)
	}
	if claim := j.binding.Claim().String(); v.InBin() || v.Spec.Claim != claim {
		if err := claims.Check(ctx, j, v, j.binding); err != nil {
			return false, err
		}
		bin.TakeOut(v, claim)
		if err := j.Patch(ctx, v, unchanged); err != nil {
			return false, err
		}
	}
	j.waitsFor = "until Kubernetes has bound claim " + j.binding.Claim().String()
	return false, claims.Bind(ctx, j, v, j.binding)
}

// read returns a Volume that has not been purged, and then its PersistentVolumes.
func read(ctx context.Context, c client.Reader, name string, uid types.UID) (*v1alpha1.Volume, []corev1.PersistentVolume, error) {
	v := new(v1alpha1.Volume)
	if err := c.Get(ctx, client.ObjectKey{Name: name}, v); client.IgnoreNotFound(err) != nil {
		return nil, nil, err
	}
	if v.UID != uid || v.DeletionTimestamp != nil {
		return nil, nil, ErrPurged
	}
	var all corev1.PersistentVolumeList
	if err := c.List(ctx, &all); err != nil {
		return nil, nil, fmt.Errorf("list PersistentVolumes: %w", err)
	}
	return v, pv.Of(all.Items, name), nil
}

func isBeingReclaimed(p corev1.PersistentVolume) bool { return !bin.KeepsData(p) }

// findBoundClaim returns the zero name if no claim is bound to one of the PersistentVolumes.
func (j *job) findBoundClaim(ctx context.Context, pvs []corev1.PersistentVolume) (types.NamespacedName, error) {
	for _, p := range pvs {
		ref := p.Spec.ClaimRef
		if ref == nil || p.Status.Phase != corev1.VolumeBound {
			continue
		}
		var claim corev1.PersistentVolumeClaim
		name := types.NamespacedName{Namespace: ref.Namespace, Name: ref.Name}
		if err := j.Get(ctx, name, &claim); client.IgnoreNotFound(err) != nil {
			return types.NamespacedName{}, fmt.Errorf("claim %s: %w", name, err)
		}
		if claim.UID == ref.UID && claim.Status.Phase == corev1.ClaimBound && claim.DeletionTimestamp == nil {
			return name, nil
		}
	}
	return types.NamespacedName{}, nil
}
