package recovery

import (
	"cmp"
	"encoding/json"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/pv"
)

// planClaims decides which volume gets which claim.
func (p *planner) planClaims() {
	last := map[string]*found{} // by the name of a claim: the volume that had it last
	for _, f := range p.found {
		if other := last[f.FormerClaim]; f.FormerClaim != "" && (other == nil || f.claimedAt().After(other.claimedAt())) {
			last[f.FormerClaim] = f
		}
	}
	for _, f := range p.found {
		if f.Object == nil || f.Action == Skip {
			continue
		}
		p.checkReclaim(f)
		p.giveClaim(f, p.chooseClaim(f, last[f.FormerClaim]))
		if f.Binding == nil && p.volumes[f.Name] == nil { // for planLateClaim
			b := f.findBinding()
			b.Released = true
			metav1.SetMetaDataAnnotation(&f.Object.ObjectMeta, v1alpha1.AnnotationBinding, b.Encode())
		}
	}
}

// checkReclaim blocks a volume that Kubernetes is going to delete. Its extents are safe only while
// they have no Volume.
func (p *planner) checkReclaim(f *found) {
	for _, have := range p.pvsOf[f.Name] {
		ref := have.Spec.ClaimRef
		if ref == nil || ref.UID == "" || have.Spec.PersistentVolumeReclaimPolicy != corev1.PersistentVolumeReclaimDelete {
			continue
		}
		claim := p.claims[types.NamespacedName{Namespace: ref.Namespace, Name: ref.Name}]
		if claim == nil || claim.Spec.VolumeName != have.Name || claim.DeletionTimestamp != nil {
			f.block("its claim is deleted, so Kubernetes would delete the recovered volume; wait until PersistentVolume %s is gone, "+
				`or run: kubectl patch pv %[1]s -p '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}'`, have.Name)
		}
	}
}

// giveClaim does nothing for the zero name.
func (p *planner) giveClaim(f *found, name types.NamespacedName) {
	if name == (types.NamespacedName{}) {
		return
	}
	if have := p.claims[name]; p.given[name] || have != nil && (have.Spec.VolumeName != f.Name || have.DeletionTimestamp != nil) {
		f.ClaimTaken = f.Acts()
		f.block("another claim has the name %s; if it is empty, delete it first, or add --claim %s=NAME", name, f.Name)
		return
	}
	p.given[name] = f.Acts() && (f.named || len(p.Only) == 0)
	f.Claim, f.Binding = name.String(), new(f.findBinding().For(name))
	f.Object.Spec.Claim = f.Claim
	if f.Binding.VolumeMode == corev1.PersistentVolumeBlock {
		f.note("its claim has the volume mode Block")
	}
}

// planLateClaim gives a claim to a Volume that has its replicas. It returns nil if none is asked
// for, or the volume has it.
func (p *planner) planLateClaim(v *v1alpha1.Volume) *Volume {
	wanted := p.Options.Claims[v.Name]
	if wanted == (types.NamespacedName{}) || len(v.Status.Replicas) == 0 {
		return nil
	}
	f := &found{Volume: &Volume{Name: v.Name, Action: Recover, Size: v.Spec.Size.String(), Object: v.DeepCopy()}, named: true}
	switch name := p.chooseClaim(f, nil); {
	case f.Claim == wanted.String():
		return nil
	case name != wanted:
		f.block("it has a PersistentVolume, so it gets no other claim")
	case v.InBin() || v.DeletionTimestamp != nil:
		f.block("it is deleted; see kubectl cask undelete")
	case !json.Valid([]byte(v.Annotations[v1alpha1.AnnotationBinding])):
		f.block("its volume mode is not known; create its PersistentVolume and claim by hand")
	default:
		p.giveClaim(f, name)
	}
	return f.Volume
}

// claimedAt is when the volume's last claim was created. An earlier claim of that name is gone.
func (f *found) claimedAt() time.Time {
	if b := f.newest.about.Binding; b != nil && !b.Created.IsZero() {
		return b.Created.Time
	}
	return f.newest.about.Created.Time
}

// chooseClaim returns the zero value for a volume that gets no new claim.
func (p *planner) chooseClaim(f, last *found) (name types.NamespacedName) {
	var reserved types.NamespacedName // by an interrupted recovery
	for _, have := range p.pvsOf[f.Name] {
		ref := cmp.Or(have.Spec.ClaimRef, &corev1.ObjectReference{})
		reserved = types.NamespacedName{Namespace: ref.Namespace, Name: ref.Name}
		claim := p.claims[reserved]
		if claim != nil && claim.Spec.VolumeName == have.Name {
			f.Claim = reserved.String()
			return name
		}
		if have.Name != f.Name || ref.UID != "" {
			f.note("it has the PersistentVolume %s, which is left as it is", have.Name)
			return name
		}
	}
	if chosen, ok := p.Options.Claims[f.Name]; ok {
		return chosen
	}
	if reserved != name {
		return reserved
	}
	if why := f.whyNoClaim(last); why != "" {
		f.note("it gets no claim: %s. To give it one, now or later, add --claim %s=NAMESPACE/NAME", why, f.Name)
		return name
	}
	return f.newest.about.Binding.Claim()
}

func (f *found) whyNoClaim(last *found) string {
	switch {
	case f.newest == nil:
		return "its extents name none"
	case !f.current:
		return "its description is out of date"
	case f.newest.about.Binding == nil:
		return "it was not bound"
	case f.isDeleted(), f.newest.about.Binding.Released:
		return "its claim was deleted"
	case last != f:
		return "its claim was deleted, and a later one of that name had volume " + last.Name
	}
	return ""
}

// findBinding guesses the mode of a volume without one from its content. Cask formats no block device.
func (f *found) findBinding() (b pv.Binding) {
	switch {
	case f.best == nil: // it is recovered already. A guess names no claim, so pv.BindingOf refuses it
		_ = json.Unmarshal([]byte(f.Object.Annotations[v1alpha1.AnnotationBinding]), &b)
	case f.newest != nil && f.newest.about.Binding != nil:
		b = *f.newest.about.Binding
	case f.Object.Spec.Share: // a file system, also before it is formatted
	case f.best.Report.FileSystem != "":
		b.FileSystem = f.best.Report.FileSystem
	default:
		b.VolumeMode = corev1.PersistentVolumeBlock
	}
	return b
}
