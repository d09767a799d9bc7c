package volume

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/nodes"
)

// foundExtent is an extent of the volume's name that its status does not list.
type foundExtent struct {
	v1alpha1.UnlistedExtent
	node, pool string
}

// label names the extent in messages and in v1alpha1.AnnotationAdopt.
func (x foundExtent) label() string { return x.Label(x.node, x.pool) }

func (x foundExtent) String() string {
	text := x.label()
	if x.Created != nil {
		text += " (created " + x.Created.UTC().Format(time.RFC3339) + ")"
	}
	if x.Damaged {
		text += " (damaged)"
	}
	return text
}

// findExtents returns what the pools report for a volume, in the order of the labels.
func findExtents(v *v1alpha1.Volume, pools []v1alpha1.StoragePool) (found []foundExtent) {
	for _, pool := range pools {
		for _, e := range pool.Status.Nodes {
			if e.Search == nil {
				continue
			}
			for _, x := range e.Search.Unlisted {
				if x.Volume == v.Name && !slices.ContainsFunc(v.Status.Replicas, func(r v1alpha1.VolumeReplica) bool {
					return r.ID == x.Replica && r.Node == e.Name && r.Pool == pool.Name && r.Disk == x.Disk // the report is older
				}) {
					found = append(found, foundExtent{x, e.Name, pool.Name})
				}
			}
		}
	}
	slices.SortFunc(found, func(a, b foundExtent) int { return cmp.Compare(a.label(), b.label()) })
	return found
}

// unsearchedPlaces names the places that may have further extents of the volume.
func (s *State) unsearchedPlaces() (places []string) {
	for _, pool := range s.Pools {
		selector, err := nodes.Selector(&pool)
		if err != nil {
			places = append(places, "pool "+pool.Name)
			continue
		}
		for _, n := range s.Nodes {
			e, reported := poolNode(&pool, n.Name)
			member := reported || selector.Matches(labels.Set(n.Labels))
			if member && !searchedFor(e, s.Volume) {
				places = append(places, fmt.Sprintf("node %s in pool %s", n.Name, pool.Name))
			}
		}
	}
	slices.Sort(places)
	return places
}

// searchedFor reports whether a node's report names all extents that it has of a volume.
func searchedFor(e v1alpha1.PoolNode, v *v1alpha1.Volume) bool {
	if slices.ContainsFunc(e.AllDisks(), hidesExtents) {
		return false
	}
	if e.Search == nil { // an older release, or the directory cannot be opened
		return e.Ready && e.Extents == 0
	}
	return slices.Contains(e.Search.Volumes, v.SearchKey())
}

// hidesExtents reports whether a disk may have extents that cannot be listed now.
func hidesExtents(d v1alpha1.PoolDisk) bool {
	return d.Lost() || d.State == v1alpha1.DiskStarting || d.Reason == "OtherPool"
}

// canServeTogether reports whether extents can be the replicas of one volume.
func canServeTogether(extents []foundExtent) bool {
	ids := map[string]bool{}
	for _, x := range extents {
		ids[x.Replica] = true
	}
	return len(ids) == len(extents)
}

// listFew joins the first items of a list, so that a message stays short.
func listFew[T any](items []T) string {
	const few = 10
	var texts []string
	for _, item := range items[:min(len(items), few)] {
		texts = append(texts, fmt.Sprint(item))
	}
	if len(items) > few {
		texts = append(texts, fmt.Sprintf("and %d more", len(items)-few))
	}
	return strings.Join(texts, ", ")
}
