package explain

import (
	"context"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/bin"
)

// findDeleted returns the newest volume that the recycle bin has of a claim, or nil.
func (g *gatherer) findDeleted(ctx context.Context, claim string) (newest *v1alpha1.Volume) {
	var all v1alpha1.VolumeList
	if g.List(ctx, &all) != nil {
		return nil // the caller reports that there is no such claim
	}
	for i := range all.Items {
		v := &all.Items[i]
		if v.Spec.Claim == claim && (bin.Holds(v) || bin.Undeleting(v)) && (newest == nil || bin.Since(v).After(bin.Since(newest))) {
			newest = v
		}
	}
	return newest
}

func describeDeletedClaim(v *v1alpha1.Volume) string {
	if !bin.Holds(v) {
		return ""
	}
	return v.Spec.Claim + "(deleted)"
}

func binFindings(f *Facts) []Finding {
	switch v := f.Volume; {
	case v == nil:
	case bin.Undeleting(v):
		return one("run `kubectl cask undelete "+v.Name+"` again", "The undelete of claim %s has not finished.", v.Spec.Claim)
	case bin.Holds(v):
		kept := "until it is purged by hand"
		if until, expires := bin.Until(v); expires {
			kept = "until " + until.UTC().Format("2006-01-02 15:04 MST") + ", or until another volume needs its space"
		}
		return one("`kubectl cask undelete "+v.Name+"` brings it back; `kubectl cask purge "+v.Name+"` deletes it now",
			"Claim %s was deleted %s ago. Its data is kept %s.", v.Spec.Claim, f.age(bin.Since(v)), kept)
	}
	return nil
}
