//go:build caskzfs

package main

import (
	"context"
	"errors"
	"log/slog"
	"math/rand"
	"net"
	"path/filepath"
	"sync"
	"testing"

	"github.com/cask-storage/cask/internal/app/replicad"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/ioc"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/replica"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

// newPooledVolume is a volume of one replica, which reaches its pool as in a cluster.
// The function stops the replica, and returns its error.
func newPooledVolume(t *testing.T) (*rotSetup, ioc.Engine, func() error) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, gate, log := t.TempDir(), new(ioc.Gate), slog.New(slog.NewTextHandler(t.Output(), nil))
	pool, err := ioc.OpenFile(t.Context(), ioc.FileConfig{Dir: t.TempDir(), Pool: "p", Node: "n", FirstUse: true, Limits: ioc.DefaultLimits})
	must(err)
	gate.Admit(pool)
	socket, err := ioc.Listen(filepath.Join(dir, ioc.SocketName), nil)
	must(err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	t.Cleanup(func() { cancel(); wg.Wait(); pool.Close() })
	run := func(f func() error) {
		wg.Go(func() { // ends with ctx
			if err := f(); err != nil {
				t.Error(err)
			}
		})
	}
	run(func() error { return ioc.Serve(ctx, socket, ioc.NewHandler(ioc.Only{Gate: gate, Name: "v-r0"})) })
	o := options{Config: replicad.Config{Identity: replica.Identity{Volume: "v", Replica: "r0"}, Place: dir, Log: log}}
	o.OpenStore, o.CreateStore = o.open, o.create
	serving, stop := context.WithCancel(ctx)
	cfg, err := o.Core(serving)
	ids, record := []quorum.ReplicaID{"r0"}, target.FileAuthority{Path: filepath.Join(dir, "record.json")}
	must(errors.Join(err, record.CreateRecord(volume.Record{Voters: ids})))
	served := sync.OnceValue(func() error { return replica.NewServer(cfg).Serve(serving, l) })
	run(served)
	s := &rotSetup{t: t, want: make([]byte, rotData), rng: rand.New(rand.NewSource(1))}
	s.tg = target.New(target.Config{Volume: volume.Config{Instance: "t", Level: quorum.Quorum, Replicas: ids, Size: rotVolume, Volume: "v", Timing: volume.DefaultTiming()},
		Addresses: map[quorum.ReplicaID]string{"r0": l.Addr().String()}, Authority: record, Log: log})
	run(func() error { return s.tg.Run(ctx) })
	s.await("the volume serves", func() bool { return s.tg.Status().Serving })
	return s, pool, func() error { stop(); return served() }
}

// TestRoomComesBack: the pool gets back the room of a snapshot that is dropped, and the next
// snapshot takes it again. The room also comes back if the replica stops right after the drop, as
// that of a sleeping volume does after a backup.
func TestRoomComesBack(t *testing.T) {
	s, pool, stop := newPooledVolume(t)
	promised := func() uint64 {
		st, err := pool.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return st.Promised
	}
	before := promised()
	for _, name := range []string{"first", "second", "last"} {
		s.write()
		s.do(block.OpFlush, 0, nil)
		if _, err := s.tg.TakeSnapshot(t.Context(), name); err != nil || promised() <= before {
			t.Fatalf("the %s snapshot has no room: %v", name, err)
		}
		if err := s.tg.DropSnapshot(t.Context(), name); err != nil {
			t.Fatal(err)
		}
		if name != "last" {
			s.await("the room is back", func() bool { return promised() == before })
		}
	}
	if err := stop(); err != nil || promised() != before {
		t.Errorf("the stopped replica has reserved %d bytes more than before its snapshots: %v", promised()-before, err)
	}
}
