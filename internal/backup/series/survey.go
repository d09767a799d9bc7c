package series

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/series/internal/index"
	"github.com/cask-storage/cask/internal/backup/series/internal/pack"
)

const requestsInFlight = 8 // of small requests

// lineage is the members of one name, the oldest first.
type lineage struct {
	name    string
	points  []*pointRecord
	members []*memberRecord
	roots   []index.Ref
}

func (m *manifest) lineages() []*lineage {
	var all []*lineage
	byName := map[string]*lineage{}
	for _, p := range m.pointsAndDraft() {
		for i := range p.Members {
			member := &p.Members[i]
			l := byName[member.Name]
			if l == nil {
				l = &lineage{name: member.Name}
				byName[l.name], all = l, append(all, l)
			}
			l.points, l.members, l.roots = append(l.points, p), append(l.members, member), append(l.roots, member.Root)
		}
	}
	return all
}

// survey is all that a manifest refers to.
type survey struct {
	parts      map[pack.ID]bool
	index      map[pack.ID]bool
	unreadable map[pack.ID]bool // index objects. If there is one, the survey is incomplete
}

// survey reads the whole index.
func (o *objects) survey(ctx context.Context, m *manifest) (survey, error) {
	s := survey{map[pack.ID]bool{}, map[pack.ID]bool{}, map[pack.ID]bool{}}
	for _, l := range m.lineages() {
		err := o.index.Walk(ctx, l.roots, index.Visitor{
			Node:       func(ref index.Ref) { s.index[ref.Object] = true },
			Unreadable: func(ref index.Ref) { s.unreadable[ref.Object] = true },
			Data:       func(_ uint32, e index.Entry) { s.parts[e.Frame.Object] = true },
		})
		if err != nil {
			return survey{}, err
		}
	}
	return s, nil
}

// storedPack is one copy of a pack in a listing.
type storedPack struct {
	id       pack.ID
	key      string
	size     int64
	modified time.Time
}

// listPacks leaves out objects of other names.
func listPacks(ctx context.Context, place pack.Place) ([]storedPack, error) {
	var all []storedPack
	for object, err := range bucket.All(ctx, place.Bucket, place.Prefix) {
		if err != nil {
			return nil, err
		}
		if id, ok := place.Parse(object.Key); ok {
			all = append(all, storedPack{id, object.Key, object.Size, object.Modified})
		}
	}
	return all, nil
}

// forEach calls f for the items in parallel, until there is an error.
func forEach[T any](ctx context.Context, items []T, limit int, f func(context.Context, T) error) error {
	g, inner := errgroup.WithContext(ctx)
	g.SetLimit(limit)
	for _, item := range items {
		if inner.Err() != nil {
			break
		}
		g.Go(func() error { return f(inner, item) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}
