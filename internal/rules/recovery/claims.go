package recovery

import (
	"cmp"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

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
	given := map[types.NamespacedName]bool{}
	for _, f := range p.found {
		if f.Object == nil || f.Action == Skip {
			continue
		}
		name := p.chooseClaim(f, last[f.FormerClaim])
		if name == (types.NamespacedName{}) {
			continue
		}
		if have := p.claims[name]; given[name] || have != nil && (have.Spec.VolumeName != f.Name || have.DeletionTimestamp != nil) {
			f.ClaimTaken = f.Acts()
			f.block("another claim has the name %s; if it is empty, delete it first, or add --claim %s=NAME", name, f.Name)
			continue
		}
		given[name] = f.Acts() && (f.named || len(p.Only) == 0)
		f.Claim, f.Binding = name.String(), new(f.findBinding().For(name))
		f.Object.Spec.Claim = f.Claim
	}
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
		f.note("it gets no claim: %s. To give it one, add --claim %s=NAMESPACE/NAME", why, f.Name)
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
func (f *found) findBinding() pv.Binding {
	if f.newest != nil && f.newest.about.Binding != nil {
		return *f.newest.about.Binding
	}
	b := pv.Binding{FileSystem: f.best.Report.FileSystem}
	if b.FileSystem == "" {
		b.VolumeMode = corev1.PersistentVolumeBlock
		f.note("it has no file system that Cask knows, so its claim has the volume mode Block")
	}
	return b
}
