//go:build caskzfs

package datapath

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"filippo.io/age"

	"github.com/cask-storage/cask/internal/backup/bucket/buckettest"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
)

const maxPoints = 4

// backups is a series in a bucket in memory, with the shadow copies of its points.
type backups struct {
	series *series.Series
	rng    *rand.Rand // of its own, so that backups do not change the steps of a seed
	points []point
	count  int
}

type point struct {
	name  string
	image image
	lost  block.Set // blocks with a record that no replica could read
}

// snapshotReader is a series.ReaderAt.
type snapshotReader struct {
	volume *testVolume
	seq    history.Seq
}

func (r snapshotReader) ReadAt(ctx context.Context, p []byte, off uint64) error {
	return r.volume.target.ReadSnapshot(ctx, r.seq, p, off)
}

func (v *testVolume) openBackups() *backups {
	if v.backups == nil {
		key, err := age.GenerateX25519Identity()
		v.must(err)
		keys, err := series.ParseKeys(series.KeyText{Private: key.String()})
		v.must(err)
		s, err := series.New(buckettest.NewMemory(buckettest.Options{}), v.name, series.Options{Keys: keys})
		v.must(err)
		v.backups = &backups{series: s, rng: rand.New(rand.NewPCG(v.seed, 1<<32))}
	}
	return v.backups
}

// writePoint backs up the newest snapshot with the target's lists, also while replicas are stopped.
func (v *testVolume) writePoint() {
	if isLeftOut("series") || len(v.damage) > 0 && len(v.listStopped()) > 0 { // a read would wait for the good copy
		return
	}
	b, s := v.openBackups(), v.snapshots[len(v.snapshots)-1]
	b.count++
	p := point{name: fmt.Sprint("p", b.count), image: s.image}
	for _, e := range v.damage.listLost(v.allReplicas()) {
		from := e.Off / series.BlockSize * series.BlockSize
		p.lost = p.lost.With(block.Extent{Off: from, Len: max(e.End()-from, series.BlockSize)})
	}
	v.note("%s: back up %s as %s", v.name, nameView(s.Seq), p.name)
	v.must(v.callTarget(func(ctx context.Context) error {
		_, err := b.series.Write(ctx, series.Request{Name: p.name, Members: []series.Source{v.describeSource(s)}})
		return err
	}))
	if b.points = append(b.points, p); len(b.points) > maxPoints {
		v.expirePoint(b.rng.IntN(len(b.points)))
	}
}

func (v *testVolume) describeSource(s snapshot) series.Source {
	return series.Source{
		Member: series.Member{Size: s.Size, Snapshot: series.Snapshot{Seq: uint64(s.Seq)}},
		Data:   snapshotReader{v, s.Seq},
		Allocated: func(ctx context.Context, from uint64) (block.Set, uint64, error) {
			page, err := v.target.Allocated(ctx, s.Seq, from)
			return page.Extents, page.Next, err
		},
		Changed: func(_ series.Point, base series.Member) series.Lister {
			return func(ctx context.Context, from uint64) (block.Set, uint64, error) {
				page, err := v.target.Changed(ctx, store.Span{Since: history.Seq(base.Snapshot.Seq), Snapshot: s.Seq}, from)
				return page.Extents, page.Next, err
			}
		},
	}
}

func (v *testVolume) expirePoint(i int) {
	b, ctx := v.backups, v.t.Context()
	v.note("%s: expire %s", v.name, b.points[i].name)
	v.must(b.series.Delete(ctx, b.points[i].name))
	_, err := b.series.Expire(ctx, 0)
	v.must(err)
	_, err = b.series.Collect(ctx, time.Nanosecond)
	v.must(err)
	b.points = slices.Delete(b.points, i, i+1)
}

// checkPoints restores each point.
func (v *testVolume) checkPoints() {
	if v.backups == nil {
		return
	}
	for _, p := range v.backups.points {
		r, err := v.backups.series.Open(v.t.Context(), p.name, "")
		v.must(err)
		got, err := readImage(func(data []byte, off uint64) error { return r.ReadAt(v.t.Context(), data, off) },
			block.Extent{Len: p.image.size()}, series.BlockSize, func(err error) bool { return errors.Is(err, block.ErrMedium) })
		v.must(err)
		for i, s := range got {
			if s != p.image[i] && (s != unreadable || !p.lost.Overlaps(extentOf(i))) {
				v.fail("%s: backup %s has %v at byte %d, want %v", v.name, p.name, s, extentOf(i).Off, p.image[i])
			}
		}
	}
}
