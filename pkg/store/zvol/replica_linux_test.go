package zvol

import (
	"bytes"
	"context"
	"errors"
	"math/rand"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replica"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/storetest"
)

// backing gives a replica a store that is open.
type backing struct{ s *Store }

func (b backing) Open() (store.Store, error)         { return b.s, nil }
func (b backing) Create(uint64) (store.Store, error) { return b.s, nil }

func newNode() *fake { return newFake(fakeShape(16<<10), rand.New(rand.NewSource(1))) }

func filled(seq history.Seq, e block.Extent) []store.Op {
	return []store.Op{{Kind: store.Write, Seq: seq, Extent: e, Data: bytes.Repeat([]byte{byte(seq)}, int(e.Len))}}
}

// newMember returns a replica of epoch 1, and a function that returns its last answer to a message.
func newMember(t *testing.T, s *Store) (*replica.Core, func(replication.Message) replication.Message) {
	c := replica.Open(replica.Config{Identity: replica.Identity{Volume: "v", Replica: "r0"}, Backing: backing{s}, Run: func(f func()) { f() }})
	var last replication.Message
	say := func(m replication.Message) replication.Message {
		m.Epoch = 1
		if !c.Handle(1, []replication.Message{m}, func(m replication.Message) { last = m }) {
			t.Fatalf("%v: %v", &m, &last)
		}
		return last
	}
	h := history.History{{Epoch: 1, First: 1}}
	say(replication.Message{Type: replication.Hello, Volume: "v", Replica: "r0", Size: storetest.Size})
	say(replication.Message{Type: replication.Adopt, ID: 1, History: h})
	say(replication.Message{Type: replication.Begin, ID: 2, History: h})
	return c, say
}

// ZFS drops an intent log that it has no space to replay. That of log has a reservation.
func TestIntentLogOfVolIsDropped(t *testing.T) {
	const n = 256 << 10
	f := newNode()
	f.scarce = true
	s := mustOpen(t, f)
	for seq := range history.Seq(8) { // more than a third of the ring
		must(t, s.Apply(filled(seq+1, block.Extent{Off: uint64(seq) * n, Len: n})))
	}
	must(t, s.Flush())
	f.order = slices.DeleteFunc(f.order, func(p piece) bool { return p.disk == volDisk })
	f.synced = [2]int{logDisk: len(f.order)}
	s, err := f.crash(f.rng).open()
	if must(t, err); s.Info().Mark != 8 {
		t.Fatalf("the mark is %d", s.Info().Mark)
	}
	for seq := range s.Info().Mark {
		got := make([]byte, 1)
		if err := s.ReadAt(got, uint64(seq)*n); err == nil && got[0] != byte(seq+1) {
			t.Errorf("the mark is %d, and write %d reads as %d", s.Info().Mark, seq+1, got[0])
		}
	}
}

func TestComparisonStartsScrubThatFindsDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const bs = 16 << 10
		f := newNode()
		s := mustOpen(t, f)
		must(t, s.Apply(filled(1, block.Extent{Len: 1 << 20})))
		f.now[volDisk].rotten[3], f.now[volDisk].rotten[9] = true, true
		frozen, err := s.Freeze()
		must(t, err)
		if _, err := frozen.Digests(block.Extent{Len: 1 << 20}, 512<<10); !errors.Is(err, store.ErrCorrupt) {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		st, _ := s.Scrubbing()
		found, _, _ := s.Rotten()
		if want := (block.Set{{Off: 3 * bs, Len: bs}, {Off: 9 * bs, Len: bs}}); !slices.Equal(found, want) || st.Running || st.Done != st.Total || st.Ended.IsZero() {
			t.Errorf("found %v, want %v; %+v", found, want, st)
		}
		must(t, errors.Join(s.BeginScrub(), s.PauseScrub()))
		time.Sleep(time.Minute)
		must(t, s.Close())
		time.Sleep(time.Minute) // the test fails if the scrub is still there
	})
}

// withCommand makes a script the zfs of the node.
func withCommand(t *testing.T, script string) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "zfs"), []byte("#!/bin/sh\n"+script), 0o700))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

// zfs list ends with status 0 after an error in the middle of a list (zfs_callback in zfs_iter.c).
func TestListThatBreaksOffIsAnError(t *testing.T) {
	withCommand(t, `echo "cannot iterate filesystems: I/O error" >&2
case "$*" in
*"-t snapshot"*) printf 'tank/cask/v-r0/vol@a\t7\t1\n' ;;
*" tank/cask") printf 'tank/cask\t-\t1\n' ;;
*) exit 1 ;;
esac`)
	d := Dataset{Name: "tank/cask/v-r0"}
	if list, err := d.listSnapshots(); err == nil {
		t.Errorf("a part of the snapshots counts as all of them: %v", list)
	}
	if _, err := d.unlock(nil); errors.Is(err, store.ErrNotFound) {
		t.Errorf("a volume that cannot be listed looks blank: %v", err)
	}
}

func TestRoomOfSnapshotsGoesBack(t *testing.T) {
	var released atomic.Bool
	server := replica.NewServer(replica.Config{Identity: replica.Identity{Volume: "v", Replica: "r0"}, Backing: backing{closedMember(t)},
		Release: func(_, _ uint64) (replica.Reservation, error) {
			released.Store(true)
			return replica.Reservation{}, nil
		}})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // a replica that stops has a last look
	_ = server.Serve(ctx, l)
	if !released.Load() {
		t.Error("a member without snapshots has not told its pool")
	}
}

// closedMember returns the store of a member that has stopped cleanly.
func closedMember(t *testing.T) *Store {
	f := newNode()
	c, _ := newMember(t, mustOpen(t, f))
	must(t, c.Close())
	return mustOpen(t, f)
}

// Nodes trim each mounted volume once a day.
func TestTrimOfFreeSpaceIsNoData(t *testing.T) {
	_, say := newMember(t, mustOpen(t, newNode()))
	apply := func(seq history.Seq, o store.Op) {
		m := replication.Message{Type: replication.Apply, Seq: seq, Kind: uint8(o.Kind), Extent: o.Extent}
		if o.Name != "" {
			m.Bufs = [][]byte{[]byte(o.Name)}
		}
		say(m)
	}
	apply(1, store.Op{Kind: store.Unmap, Extent: block.Extent{Len: storetest.Size}})
	apply(2, store.Op{Kind: store.Snapshot, Name: "a"})
	m := say(replication.Message{Type: replication.Changed, ID: 3, Flags: replication.FlagAllocated, Seq: 2, Extent: block.Extent{Len: storetest.Size}})
	if m.Code != replication.OK || len(m.Extents) > 0 {
		t.Errorf("an empty volume has data at %v (%v)", m.Extents, m.Code)
	}
}

// failingDestroy is a node whose IO container ends during the first Destroy.
type failingDestroy struct {
	node
	failed bool
}

func (n *failingDestroy) Destroy(name string) error {
	if !n.failed {
		n.failed = true
		return store.ErrIO
	}
	return n.node.Destroy(name)
}

func TestFrozenContentEndsAfterAFailure(t *testing.T) {
	f := newNode()
	s := mustOpen(t, f)
	s.m.node = &failingDestroy{node: f}
	_, say := newMember(t, s)
	for range 2 {
		say(replication.Message{Type: replication.Freeze, ID: 3})
		say(replication.Message{Type: replication.Thaw, ID: 4})
	}
	for _, x := range f.snaps {
		t.Errorf("%s stays until the replica restarts", x.name)
	}
}

func TestChecksumsAreNotInherited(t *testing.T) {
	calls := filepath.Join(t.TempDir(), "calls")
	withCommand(t, `echo "$*" >>`+calls+`; [ "$1" = list ]`)
	_ = Dataset{Name: "tank/cask/v-r0"}.create(t.Context(), request{Size: 1 << 20, BlockSize: 8192, Compression: "lz4", Ring: defaultLog})
	b, err := os.ReadFile(calls)
	if must(t, err); !strings.Contains(string(b), "checksum") {
		t.Errorf("below a dataset with checksum=off, a volume has no checksums:\n%s", b)
	}
}

// overQuota is vol below a dataset that has reached its quota. The block layer has no EDQUOT, and
// says EIO.
type overQuota struct{ device }

func (overQuota) WriteAt([]byte, uint64) error { return classed("write", syscall.EIO) }

// A target waits for a full replica. Without one that has an I/O error, it reopens the volume from
// an older copy (TestLastResort in pkg/volume).
func TestQuotaIsLackOfSpace(t *testing.T) {
	f := newNode()
	f.scarce = true
	s := mustOpen(t, f)
	s.m.vol = overQuota{s.m.vol}
	if err := s.Apply(filled(1, block.Extent{Len: 16 << 10})); !errors.Is(err, store.ErrNoSpace) {
		t.Errorf("write: %v", err)
	}
	f = f.killed()
	f.scarce = true
	m, err := f.machine()
	must(t, err)
	m.vol = overQuota{m.vol}
	if _, err := open("fake", m); !errors.Is(err, store.ErrNoSpace) {
		t.Errorf("after the restart: %v", err)
	}
}
