// Package undelete lists the recycle bin, brings claims back from it, and purges volumes.
// internal/rules/bin has the states, the invariants and the failures.
package undelete

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/plugin/claims"
	"github.com/cask-storage/cask/internal/rules/bin"
)

// List returns the volumes in the bin and those whose undelete has not finished, the newest first.
// An empty namespace stands for all.
func List(ctx context.Context, c client.Reader, namespace string) ([]v1alpha1.Volume, error) {
	var all v1alpha1.VolumeList
	if err := c.List(ctx, &all); err != nil {
		return nil, fmt.Errorf("list Volumes: %w", err)
	}
	volumes := slices.DeleteFunc(all.Items, func(v v1alpha1.Volume) bool {
		elsewhere := namespace != "" && !strings.HasPrefix(v.Spec.Claim, namespace+"/")
		return elsewhere || !bin.Holds(&v) && !bin.Undeleting(&v)
	})
	slices.SortFunc(volumes, func(a, b v1alpha1.Volume) int {
		return cmp.Or(bin.Since(&b).Compare(bin.Since(&a)), cmp.Compare(a.Name, b.Name))
	})
	return volumes, nil
}

// Find returns the one volume that text means: VOLUME, CLAIM in a namespace, or NAMESPACE/CLAIM.
func Find(volumes []v1alpha1.Volume, text, namespace string) (v1alpha1.Volume, error) {
	claim, err := claims.ParseName(text, namespace)
	if err != nil {
		return v1alpha1.Volume{}, err
	}
	matches := slices.DeleteFunc(slices.Clone(volumes), func(v v1alpha1.Volume) bool {
		return !strings.EqualFold(v.Name, strings.TrimSpace(text)) && v.Spec.Claim != claim.String()
	})
	switch len(matches) {
	case 0:
		return v1alpha1.Volume{}, fmt.Errorf("the recycle bin has no volume %s and no claim %s; `kubectl cask undelete` lists what it has. "+
			"A claim arrives there some seconds after its deletion, if its StorageClass has keepDeleted", claim.Name, claim)
	case 1:
		return matches[0], nil
	}
	var table strings.Builder
	_ = Write(&table, matches, time.Now()) // it cannot fail
	return v1alpha1.Volume{}, fmt.Errorf("claim %s was deleted %d times; name one of its volumes:\n%s", claim, len(matches), strings.TrimSpace(table.String()))
}

// Write prints a table.
func Write(w io.Writer, volumes []v1alpha1.Volume, now time.Time) error {
	if len(volumes) == 0 {
		_, err := fmt.Fprintln(w, "The recycle bin is empty.")
		return err
	}
	table := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(table, "CLAIM\tVOLUME\tSIZE\tDELETED\tPURGED")
	for _, v := range volumes {
		deleted, purged := "-", "only by hand"
		if since := bin.Since(&v); !since.IsZero() {
			deleted = duration.HumanDuration(max(0, now.Sub(since))) + " ago"
		}
		switch until, expires := bin.Until(&v); {
		case expires:
			purged = "in " + duration.HumanDuration(max(0, until.Sub(now)))
		case bin.Undeleting(&v):
			purged = "no: its undelete has not finished"
		case bin.Condition(&v.Status) == nil:
			purged = "not known yet"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", cmp.Or(v.Spec.Claim, "-"), v.Name, v.Spec.Size.String(), deleted, purged)
	}
	return table.Flush()
}
