//go:build caskzfs

package main

import (
	"bytes"
	"context"
	"math/rand"
	"slices"
	"sync"
	"testing"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/blocktest"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

func (s *rotSetup) repairReplicas(q volume.RepairRequest) *target.RepairResult {
	s.t.Helper()
	s.tg.Repair(q)
	s.await("the repair "+q.Name, func() bool { r := s.tg.Status().Repaired; return r != nil && r.Request == q.Name })
	r := s.tg.Status().Repaired
	s.t.Log(r.Text())
	return r
}

// plantData changes a replica's store without its knowledge. The replica must be idle.
func (s *rotSetup) plantData(replica int, off uint64, data []byte) {
	s.t.Helper()
	op := store.Op{Kind: store.Write, Extent: block.Extent{Off: off, Len: uint64(len(data))}, Data: bytes.Clone(data)}
	if err := s.extents[replica].s.Apply([]store.Op{op}); err != nil {
		s.t.Fatal(err)
	}
}

// fillVolume writes random data, and returns when all replicas are idle.
func (s *rotSetup) fillVolume() {
	s.rng.Read(s.want)
	for off := 0; off < rotData; off += 1 << 20 {
		s.do(block.OpWrite, uint64(off), s.want[off:][:1<<20])
	}
	s.verified("filled")
}

func (s *rotSetup) checkStores() {
	s.t.Helper()
	s.verified("checked") // every store has all writes after a comparison
	got := make([]byte, 1<<20)
	for i, x := range s.extents {
		for off := 0; off < rotData; off += len(got) {
			if err := x.s.ReadAt(got, uint64(off)); err != nil || !bytes.Equal(got, s.want[off:][:len(got)]) {
				s.t.Errorf("replica %d has wrong data in the MiB at %d: %v", i, off, err)
			}
		}
	}
}

// A host writes sectors of the differing range during the repair. None of its writes is lost.
func TestRepairWhileHostWrites(t *testing.T) {
	s := newRotSetup(t)
	s.fillVolume()
	for off := uint64(0); off < rotData; off += 64 << 10 {
		s.plantData(int(off>>16)%3, off, bytes.Repeat([]byte("bad!"), 15<<10))
	}
	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	const hosts = 4
	for host := range hosts {
		writers.Go(func() { // ends with ctx, or when it has written each of its sectors once
			rng := rand.New(rand.NewSource(int64(host)))
			for _, n := range rng.Perm(rotData / 512 / 2 / hosts) {
				off := (n*hosts + host) * 2 * 512
				rng.Read(s.want[off:][:512])
				if err := blocktest.Write(s.tg.Device(0), uint64(off), s.want[off:][:512]); err != nil || ctx.Err() != nil {
					return
				}
			}
		})
	}
	r := s.repairReplicas(volume.RepairRequest{Name: "majority"})
	stop()
	writers.Wait()
	if r.Failed != "" || len(r.Found) != 3 || r.Rewritten == 0 {
		t.Fatalf("%+v", r)
	}
	s.checkStores()
}

// Data that the host has trimmed is back on two of three replicas, and in a snapshot.
func TestRepairOfStaleMajority(t *testing.T) {
	s := newRotSetup(t)
	s.fillVolume()
	trimmed := s.want[1<<20+512:][:300<<10]
	stale := bytes.Clone(trimmed)
	clear(trimmed)
	s.do(block.OpWrite, 1<<20+512, trimmed)
	takeSnapshot := func(name string) {
		if _, err := s.tg.TakeSnapshot(t.Context(), name); err != nil {
			t.Fatal(err)
		}
		s.verified(name)
	}
	takeSnapshot("good")
	s.plantData(0, 1<<20+512, stale)
	s.plantData(1, 1<<20+512, stale)
	takeSnapshot("stale")
	if r := s.repairReplicas(volume.RepairRequest{Name: "majority"}); !r.Undecided || r.Rewritten != 0 {
		t.Fatalf("the stale majority was used: %+v", r)
	}
	r := s.repairReplicas(volume.RepairRequest{Name: "named", From: "r2"})
	if r.Failed+r.SnapshotsFailed != "" || r.Rewritten != uint64(len(stale)) || !slices.Equal(r.Snapshots, []string{"stale"}) {
		t.Fatalf("%+v", r)
	}
	s.checkStores()
}
