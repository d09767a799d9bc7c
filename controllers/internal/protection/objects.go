package protection

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/pv"
)

// The claims that a snapshot was requested for, and their volumes in the same order, separated by commas.
const (
	annotationClaims  = "cask.storage/claims"
	annotationVolumes = "cask.storage/volumes"
)

// nameTime is the layout of the time in the name of a snapshot.
const nameTime = "20060102-1504"

// newObject returns an empty snapshot of the policy's kind. It is unstructured and not cached,
// because a cluster may lack these CRDs.
func newObject(p *v1alpha1.ProtectionPolicy, name string) *unstructured.Unstructured {
	o := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshot"}}
	if p.Spec.Together {
		o.Object = map[string]any{"apiVersion": "groupsnapshot.storage.k8s.io/v1", "kind": "VolumeGroupSnapshot"}
	}
	o.SetNamespace(p.Namespace)
	o.SetName(name)
	return o
}

// buildRequest returns the object to create for these claims.
func buildRequest(p *v1alpha1.ProtectionPolicy, claims, volumes []string, now time.Time) *unstructured.Unstructured {
	o, prefix := newObject(p, ""), p.Name+"-"+now.UTC().Format(nameTime)+"-"
	if p.Spec.Together {
		o.Object["spec"] = map[string]any{"volumeGroupSnapshotClassName": p.Spec.ClassName, "source": map[string]any{"selector": *SelectorOf(p)}}
	} else {
		o.Object["spec"] = map[string]any{"volumeSnapshotClassName": p.Spec.ClassName, "source": map[string]any{"persistentVolumeClaimName": claims[0]}}
	}
	o.SetGenerateName(prefix)
	o.SetLabels(map[string]string{v1alpha1.LabelPolicy: p.Name})
	o.SetAnnotations(map[string]string{annotationClaims: strings.Join(claims, ","), annotationVolumes: strings.Join(volumes, ",")})
	return o
}

func (r *Reconciler) listSnapshots(ctx context.Context, p *v1alpha1.ProtectionPolicy) ([]snapshot, error) {
	kind := newObject(p, "").GroupVersionKind()
	var all unstructured.UnstructuredList
	all.SetGroupVersionKind(kind.GroupVersion().WithKind(kind.Kind + "List"))
	if err := r.API.List(ctx, &all, client.InNamespace(p.Namespace), client.MatchingLabels{v1alpha1.LabelPolicy: p.Name}); err != nil {
		return nil, fmt.Errorf("list %ss: %w; if the cluster lacks this kind, install the snapshot controller", kind.Kind, err)
	}
	var shots []snapshot
	for _, o := range all.Items {
		claims := o.GetAnnotations()[annotationClaims]
		if claims == "" || o.GetDeletionTimestamp() != nil {
			continue
		}
		x := snapshot{name: o.GetName(), claims: strings.Split(claims, ","), at: o.GetCreationTimestamp().Time}
		if volumes := o.GetAnnotations()[annotationVolumes]; volumes != "" {
			x.volumes = strings.Split(volumes, ",")
		}
		x.uid = string(o.GetUID())
		x.class, _, _ = unstructured.NestedString(o.Object, "spec", strings.Replace(kind.Kind, "V", "v", 1)+"ClassName")
		x.ready, _, _ = unstructured.NestedBool(o.Object, "status", "readyToUse")
		x.problem, _, _ = unstructured.NestedString(o.Object, "status", "error", "message")
		if x.ready { // a restored one gets as much time to become ready as a new one
			x.at = takenAt(p, x)
		}
		shots = append(shots, x)
	}
	slices.SortStableFunc(shots, func(a, b snapshot) int { return b.at.Compare(a.at) })
	return shots, nil
}

// takenAt is the time in the name of a snapshot if its object is much younger: it was restored
// from a backup.
func takenAt(p *v1alpha1.ProtectionPolicy, x snapshot) time.Time {
	rest := strings.TrimPrefix(x.name, p.Name+"-")
	named, err := time.Parse(nameTime, rest[:min(len(rest), len(nameTime))])
	if err != nil || x.at.Sub(named) < 2*time.Minute {
		return x.at
	}
	return named
}

func (r *Reconciler) listClaims(ctx context.Context, p *v1alpha1.ProtectionPolicy, now time.Time) ([]claim, error) {
	selector, err := metav1.LabelSelectorAsSelector(SelectorOf(p))
	if err != nil {
		return nil, fmt.Errorf("correct the selector: %w", err)
	}
	var all corev1.PersistentVolumeClaimList
	if err := r.API.List(ctx, &all, client.InNamespace(p.Namespace), client.MatchingLabelsSelector{Selector: selector}); err != nil {
		return nil, fmt.Errorf("list claims: %w", err)
	}
	var claims []claim
	for _, pvc := range all.Items {
		c := claim{name: pvc.Name, volume: pvc.Spec.VolumeName, created: pvc.CreationTimestamp.Time}
		if v, err := r.volumeOf(ctx, &pvc); err != nil {
			c.unfit = "has no volume of Cask: " + err.Error()
		} else {
			c.volume, c.short = v.Name, r.findShortPool(ctx, v)
			if since, until, ok := v.UnusedPeriod(now); ok {
				c.unusedSince, c.unusedUntil = since, until
			}
		}
		claims = append(claims, c)
	}
	return claims, nil
}

func (r *Reconciler) volumeOf(ctx context.Context, pvc *corev1.PersistentVolumeClaim) (*v1alpha1.Volume, error) {
	if pvc.Status.Phase != corev1.ClaimBound || pvc.DeletionTimestamp != nil {
		return nil, errors.New("it is not bound, or is being deleted")
	}
	var bound corev1.PersistentVolume
	if err := r.API.Get(ctx, client.ObjectKey{Name: pvc.Spec.VolumeName}, &bound); err != nil {
		return nil, err
	}
	if pv.VolumeOf(&bound) == "" {
		return nil, errors.New("it belongs to another driver; leave it out of the selector")
	}
	var v v1alpha1.Volume
	return &v, r.Client.Get(ctx, client.ObjectKey{Name: pv.VolumeOf(&bound)}, &v)
}

// findShortPool names an overcommitted pool and node of a replica whose free space is down to the
// reserve. It returns "" if there is none, or if that is not known.
func (r *Reconciler) findShortPool(ctx context.Context, v *v1alpha1.Volume) string {
	for _, replica := range v.Status.Replicas {
		var pool v1alpha1.StoragePool
		if r.Client.Get(ctx, client.ObjectKey{Name: replica.Pool}, &pool) != nil || ptr.Deref(pool.Spec.OvercommitPercent, 100) <= 100 {
			continue
		}
		reserve := int64(max(ptr.Deref(pool.Spec.ReservePercent, 0), leastReserve))
		for _, n := range pool.Status.Nodes {
			if n := n.On(replica.Disk); n.Name == replica.Node && n.Ready && n.Free.Value() < n.Capacity.Value()/100*reserve {
				return fmt.Sprintf("pool %s on node %s", pool.Name, n.Name)
			}
		}
	}
	return ""
}

// leastReserve is the percentage of free space below which any overcommitted pool runs short.
const leastReserve = 5
