//go:build caskzfs

package datapath

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/volume"
)

func nameView(seq history.Seq) string {
	if seq == 0 {
		return "the volume"
	}
	return fmt.Sprint("snapshot ", seq)
}

// listViews returns the snapshots, and the volume as a snapshot with Seq 0.
func (v *testVolume) listViews() []snapshot {
	return append(slices.Clone(v.snapshots), snapshot{image: v.live})
}

// checkAll ends a round.
func (v *testVolume) checkAll() {
	v.heal()
	v.flush()
	v.note("%s: check", v.name)
	v.awaitEqualReplicas()
	for _, view := range v.listViews() {
		v.checkHost(view.Seq, view.image, block.Extent{Len: view.image.size()})
	}
	v.checkPoints()
	left := damage{}
	for _, p := range v.members {
		for _, view := range v.listViews() {
			v.checkReplica(p, view, left)
		}
	}
	v.damage = maps.Clone(left)
	if v.source != nil {
		return // a clone has no snapshots here, and destroy looks for leaks
	}
	if !isLeftOut("lists") {
		v.checkLists()
	}
	next := v.members[v.round%v.replicas] // zdb is slow, so the replicas take turns
	v.stopReplicas(syscall.SIGTERM, next)
	v.checkLeaks(next)
	v.heal()
	v.damage = left // it has missed nothing, so it was not rebuilt
}

// awaitEqualReplicas waits for the replicas that the last write quorum did not need.
func (v *testVolume) awaitEqualReplicas() {
	var want []store.SnapshotInfo
	for _, s := range v.snapshots {
		want = append(want, s.SnapshotInfo)
	}
	v.await(fmt.Sprintf("all replicas to have the same mark, the size and the snapshots %v", want), func() bool {
		marks := map[history.Seq]bool{}
		for _, p := range v.members {
			s := p.readState()
			if s.Membership != replication.Member || s.Info.Size != v.headSize()+v.live.size() || !slices.Equal(s.Snapshots, want) {
				return false
			}
			marks[s.Info.Mark] = true
		}
		return len(marks) == 1
	})
	v.awaitSync()
}

// compareImages compares what a host has read from sector first on.
func (v *testVolume) compareImages(got, want image, first int) error {
	for i, s := range got {
		if sector := first + i; s != want[sector] && (s != unreadable || !v.isLost(sector)) {
			return fmt.Errorf("the host reads %v at byte %d, want %v", s, extentOf(sector).Off, want[sector])
		}
	}
	return nil
}

func (v *testVolume) checkHost(seq history.Seq, want image, e block.Extent) {
	first, _ := sectorsOf(e)
	if err := v.compareImages(v.readAsHost(seq, e), want, first); err != nil {
		v.fail("%s: in %s %v", v.name, nameView(seq), err)
	}
}

// checkReplica compares one view in a store, and adds the damage that is still there to left.
func (v *testVolume) checkReplica(p *replicaProcess, view snapshot, left damage) {
	lost := p.readState().findLost(view.Seq)
	var got []stamp
	p.call("Read", View{Snapshot: view.Seq, Head: v.headSize(), Size: view.image.size()}, &got)
	lost = lost.With(p.readState().findLost(view.Seq)...) // a repair may run meanwhile
	for i, s := range got {
		record := v.findRecord(i)
		damaged, expected := s == unreadable || lost.Overlaps(extentOf(i)), v.damage[record]&p.bit != 0
		switch {
		case damaged && expected:
			left[record] |= p.bit
		case s == view.image[i] || v.needsBadSource(extentOf(i)):
		case damaged:
			v.fail("replica %v has lost record %v of %s, although its disk is good there and a replica in sync had a good copy", p, record, nameView(view.Seq))
		default:
			v.fail("replica %v is in sync and has %v at byte %d of %s, want %v", p, s, extentOf(i).Off, nameView(view.Seq), view.image[i])
		}
	}
}

// checkLists checks the changed blocks from the beginning and from each snapshot, also a deleted
// one, to each later view. Any replica can be the only one that is asked.
func (v *testVolume) checkLists() {
	for _, base := range slices.Concat([]snapshot{{}}, v.deleted, v.snapshots) {
		for _, view := range v.listViews() {
			if view.Seq != 0 && view.Seq <= base.Seq {
				continue
			}
			span := store.Span{Since: base.Seq, Snapshot: view.Seq}
			v.checkList("the target of "+v.name, v.listChanged(span), base, view)
			for _, p := range v.members {
				var list []block.Extent
				p.call("Changed", span, &list)
				v.checkList(fmt.Sprint("replica ", p), block.SetOf(list...), base, view)
			}
		}
	}
}

func (v *testVolume) listChanged(span store.Span) (list block.Set) {
	v.must(v.callTarget(func(ctx context.Context) error {
		return volume.Lister(v.target.Changed).Each(ctx, span, 0, func(page block.Set) error {
			list = list.With(page...)
			return nil
		})
	}))
	return list
}

func (v *testVolume) checkList(who string, list block.Set, base, view snapshot) {
	if i, found := findUnlisted(list, base.image, view.image); found {
		v.fail("%s does not list byte %d as changed from operation %d to %s; it had %v and has %v",
			who, extentOf(i).Off, base.Seq, nameView(view.Seq), base.image.at(i), view.image[i])
	}
}

// checkLeaks lets zdb compare the block pointers of stopped replicas with their space maps.
func (v *testVolume) checkLeaks(ps ...*replicaProcess) {
	if isLeftOut("zdb") {
		return
	}
	zdb := v.findZdb()
	var all errgroup.Group
	for _, p := range ps {
		extent := p.decryptExtent()
		all.Go(func() error {
			out, err := runZdb(zdb, extent, "-b", "cask")
			if err == nil && !bytes.Contains(out, []byte("No leaks")) {
				err = fmt.Errorf("zdb finds leaks in replica %v:\n%s", p, out)
			}
			return err
		})
	}
	v.must(all.Wait())
}

func (r *run) findZdb() string {
	for _, name := range []string{"zdb", "/usr/sbin/zdb"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	const advice = "zdb is not installed: apt-get install zfsutils-linux, or give -without zdb,salvage"
	if os.Getenv("CI") != "" {
		r.fail(advice)
	}
	r.t.Skip(advice)
	return ""
}

func runZdb(zdb, extent string, args ...string) ([]byte, error) {
	// Without these options zdb waits up to 6 s at its end for its cache.
	how := []string{"-o", "zfs_arc_min_prescient_prefetch_ms=1", "-o", "zfs_arc_min_prefetch_ms=1", "-e", "-p", filepath.Dir(extent)}
	out, err := exec.Command(zdb, append(how, args...)...).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("zdb %v of %s: %w\n%s", args, extent, err, out)
	}
	return out, nil
}
