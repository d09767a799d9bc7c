//go:build caskzfs

package main

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cask-storage/cask/internal/app/replicad"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replica"
	"github.com/cask-storage/cask/pkg/store"
)

// TestSnapshotsHaveRoom: a volume can be overwritten completely after each snapshot, because
// its extent grows before. The space is free again when the snapshots are dropped.
func TestSnapshotsHaveRoom(t *testing.T) {
	const size, rounds = 128 << 20, 6 // without growth the extent would be full after four
	o := options{Config: replicad.Config{Identity: replica.Identity{Volume: "v", Replica: "r0"}, PoolDir: t.TempDir(), BlockSize: 8192, Log: slog.New(slog.DiscardHandler)}}
	o.OpenStore, o.CreateStore = o.open, o.create
	c, err := o.Core(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	s, err := c.Backing.Create(size)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	rng, seq := rand.NewChaCha8([32]byte{}), history.Seq(0)
	apply := func(op store.Op) {
		t.Helper()
		seq++
		op.Seq = seq
		if err := s.Apply([]store.Op{op}); err != nil {
			t.Fatalf("operation %d: %v", seq, err)
		}
	}
	used := func() uint64 {
		t.Helper()
		if err := s.SetMeta(nil); err != nil { // waits for a TXG: only what is synced counts as used
			t.Fatal(err)
		}
		space, err := s.(store.Sized).Space()
		if err != nil {
			t.Fatal(err)
		}
		return space.Used
	}
	var taken []history.Seq
	for n := range rounds {
		for off := uint64(0); off < size; off += 1 << 20 {
			p := make([]byte, 1<<20)
			_, _ = rng.Read(p) // never fails
			apply(store.Op{Kind: store.Write, Extent: block.Extent{Off: off, Len: uint64(len(p))}, Data: p})
		}
		if err := s.Flush(); err != nil {
			t.Fatal(err)
		}
		if n == rounds-1 {
			break
		}
		if err := c.GrowForSnapshot(s, used()); err != nil {
			t.Fatal(err)
		}
		apply(store.Op{Kind: store.Snapshot, Name: fmt.Sprint("s", n)})
		taken = append(taken, seq)
	}
	full := used()
	for _, x := range taken {
		apply(store.Op{Kind: store.DropSnapshot, Base: x})
	}
	left := used()
	for deadline := time.Now().Add(time.Minute); left > size+size/4 && time.Now().Before(deadline); { // ZFS frees it in the background
		left = used()
	}
	if full < rounds*size || left > size+size/4 {
		t.Errorf("%d MiB were used with the snapshots, %d MiB without them", full>>20, left>>20)
	}
}
