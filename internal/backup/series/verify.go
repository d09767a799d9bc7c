package series

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/cask-storage/cask/internal/backup/series/internal/index"
	"github.com/cask-storage/cask/internal/backup/series/internal/pack"
	"github.com/cask-storage/cask/pkg/block"
)

const (
	checksInFlight  = 3  // each holds a whole object
	maxDamageRanges = 64 // of a member
)

// Report is the result of Verify.
type Report struct {
	Objects int   // that were read in full
	Bytes   int64 // that these have
	// Wrapped is true if this call ended a round: each object that existed at its start has been read.
	Wrapped bool
	// DamagedObjects has the keys of all objects that are known to be missing or corrupt and that a point needs.
	DamagedObjects []string
	// Damage says what these affect, the oldest point first. It includes deleted points.
	Damage []Damage
	// Repaired counts index objects that were restored from their second copy. Unrepaired counts those of which only
	// one copy stays intact, for example because the other is locked.
	Repaired, Unrepaired int
	// DamagedManifests counts the newest manifests that were corrupt. The changes that only they had are undone.
	DamagedManifests int
}

// Damage is what a member of a point has lost in the bucket.
type Damage struct {
	Point, Member string
	Bytes         uint64
	Ranges        block.Set // at most 64; if there were more, they include intact bytes
}

// Verify reads a share of the objects, above 0 and up to 1, and checks them. The next call continues where this one
// ended. Each call also reads the whole index, finds all missing objects and checks known damage again.
//
// It needs no private key. It records damage in the series, so that the next write sends those blocks again.
// Damage is in the report, and no error.
func (s *Series) Verify(ctx context.Context, share float64) (Report, error) {
	if !(share > 0 && share <= 1) {
		return Report{}, fmt.Errorf("%w: a share of %v cannot be verified: give a number above 0 and up to 1", ErrInvalid, share)
	}
	h, o, err := s.loadUnlocked(ctx)
	if err != nil {
		return Report{}, err
	}
	v := &verification{series: s, first: h, objects: s.newObjects(o.key), damaged: map[pack.ID]string{}, width: math.MaxUint64}
	if share < 1 {
		v.width = uint64(math.Ceil(share*(1<<52)))<<12 - 1 // rounded up, so that n calls with 1/n cover all
	}
	v.report.Wrapped, v.report.DamagedManifests = v.width >= math.MaxUint64-h.VerifyFrom, h.skipped()
	if len(h.Points) == 0 && h.skipped() == 0 {
		return Report{Wrapped: true}, nil
	}
	if err := v.checkObjects(ctx); err != nil {
		return Report{}, err
	}
	if err := v.findAffected(ctx); err != nil {
		return Report{}, err
	}
	if _, err := s.update(ctx, v.record); err != nil {
		return v.report, fmt.Errorf("record the verification: %w", err)
	}
	return v.report, nil
}

// verification is one call of Verify.
type verification struct {
	series  *Series
	first   *head
	objects *objects
	width   uint64 // it reads the objects whose IDs are at most this far behind VerifyFrom

	mu       sync.Mutex
	report   Report
	damaged  map[pack.ID]string // with their keys
	affected map[uint64]bool    // numbers of points
}

func (v *verification) checkObjects(ctx context.Context) error {
	used, err := v.objects.survey(ctx, v.first.manifest)
	if err != nil {
		return err
	}
	for id := range used.unreadable {
		v.damaged[id] = v.objects.indexPlace.Keys(id)[0]
	}
	if err := v.checkPlace(ctx, v.objects.indexPlace, slices.Collect(maps.Keys(used.index))); err != nil {
		return err
	}
	return v.checkPlace(ctx, v.objects.partPlace, slices.Collect(maps.Keys(used.parts)))
}

// checkPlace reads the packs that are due, and those that are suspect. A listing alone proves nothing.
func (v *verification) checkPlace(ctx context.Context, place pack.Place, ids []pack.ID) error {
	stored, err := listPacks(ctx, place)
	if err != nil {
		return err
	}
	copies := map[pack.ID]int{}
	for _, p := range stored {
		copies[p.id]++
	}
	ids = slices.DeleteFunc(ids, func(id pack.ID) bool {
		_, known := v.first.Damage[id]
		due := id.Random-v.first.VerifyFrom <= v.width
		return !due && !known && copies[id] == len(place.Keys(id))
	})
	return forEach(ctx, ids, checksInFlight, func(ctx context.Context, id pack.ID) error { return v.checkPack(ctx, place, id) })
}

func (v *verification) checkPack(ctx context.Context, place pack.Place, id pack.ID) error {
	var intact []byte
	var bad []string
	for _, key := range place.Keys(id) {
		data, err := place.Check(ctx, id, key)
		switch {
		case errors.Is(err, ErrDamaged):
			bad = append(bad, key)
		case err != nil:
			return err
		default:
			intact = data
		}
		v.mu.Lock()
		v.report.Objects++
		v.report.Bytes += int64(len(data))
		v.mu.Unlock()
	}
	if len(bad) == 0 {
		return nil
	}
	repaired := intact != nil && v.repair(ctx, place, id, bad[0], intact)
	v.mu.Lock()
	defer v.mu.Unlock()
	switch {
	case intact == nil:
		v.damaged[id] = bad[0]
	case repaired:
		v.report.Repaired++
	default:
		v.report.Unrepaired++
	}
	return nil
}

// repair stores a copy again, and reports whether reads get it. With object lock they still get the oldest version.
func (v *verification) repair(ctx context.Context, place pack.Place, id pack.ID, key string, intact []byte) bool {
	if place.Bucket.Put(ctx, key, intact, v.series.putOptions(v.first)) != nil {
		return false
	}
	_, err := place.Check(ctx, id, key)
	return err == nil
}

// findAffected looks at the points that exist now. Others may have expired meanwhile, and lost their objects rightly.
func (v *verification) findAffected(ctx context.Context) error {
	if len(v.damaged) == 0 {
		return nil
	}
	h, _, err := v.series.loadUnlocked(ctx)
	if err != nil {
		return err
	}
	needed := map[pack.ID]bool{}
	v.affected = map[uint64]bool{}
	for _, l := range h.lineages() {
		damage, err := v.walk(ctx, l, needed)
		if err != nil {
			return err
		}
		for i, d := range damage {
			if p := l.points[i]; d.Bytes > 0 && p != h.Draft {
				d.Point, d.Member, d.Ranges = p.Name, l.name, d.Ranges.Coarse(maxDamageRanges)
				v.report.Damage, v.affected[p.Number] = append(v.report.Damage, d), true
			}
		}
	}
	maps.DeleteFunc(v.damaged, func(id pack.ID, _ string) bool { return !needed[id] })
	v.report.DamagedObjects = slices.Sorted(maps.Values(v.damaged))
	slices.SortFunc(v.report.Damage, func(a, b Damage) int {
		return cmp.Or(cmp.Compare(h.point(a.Point).Number, h.point(b.Point).Number), cmp.Compare(a.Member, b.Member))
	})
	return nil
}

// walk returns the damage of each member of a lineage, and notes the objects that it needs.
func (v *verification) walk(ctx context.Context, l *lineage, needed map[pack.ID]bool) ([]Damage, error) {
	damage := make([]Damage, len(l.roots))
	err := v.objects.index.Walk(ctx, l.roots, index.Visitor{
		Node: func(ref index.Ref) { needed[ref.Object] = true },
		Data: func(_ uint32, e index.Entry) { needed[e.Frame.Object] = true },
		Unreadable: func(ref index.Ref) {
			v.damaged[ref.Object] = v.objects.indexPlace.Keys(ref.Object)[0]
			for i, m := range l.members {
				if m.Root == ref {
					damage[i] = Damage{Bytes: m.Size, Ranges: block.Set{{Len: m.Size}}}
				}
			}
		},
		Bad: func(id pack.ID) bool { return v.damaged[id] != "" },
		Affected: func(tree int, segment uint32, blocks *index.Bitmap) {
			d := &damage[tree]
			before := d.Ranges.Bytes()
			d.Ranges = blocks.AppendTo(d.Ranges, segment, block.Extent{Len: l.members[tree].Size})
			d.Bytes += d.Ranges.Bytes() - before
			d.Ranges = d.Ranges.Coarse(maxDamageRanges)
		},
	})
	return damage, err
}

// record is the change of the manifest. It keeps what another verification has found since this one began.
func (v *verification) record(m *manifest, _ time.Time) error {
	m.VerifyFrom = v.first.VerifyFrom + v.width + 1
	maps.DeleteFunc(m.Damage, func(id pack.ID, found uint64) bool { return found <= v.first.last && v.damaged[id] == "" })
	if m.Damage == nil {
		m.Damage = map[pack.ID]uint64{}
	}
	for id := range v.damaged {
		switch _, known := m.Damage[id]; {
		case known:
		case len(m.Damage) < maxDamagedObjects:
			m.Damage[id] = m.Number
		case v.affectsOrigin(m):
			m.Rewrite = m.Number
		}
	}
	for i := range m.Points {
		p := &m.Points[i]
		p.Damaged = v.affected[p.Number] || p.Damaged && len(m.Damage) > len(v.damaged)
	}
	return nil
}

// affectsOrigin reports whether a write may build on something damaged.
func (v *verification) affectsOrigin(m *manifest) bool {
	usable := func(member memberRecord) bool { return member.Checked >= m.Rewrite }
	return slices.ContainsFunc(m.pointsAndDraft(), func(p *pointRecord) bool {
		return (p == m.Draft || v.affected[p.Number]) && slices.ContainsFunc(p.Members, usable)
	})
}
