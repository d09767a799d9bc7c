//go:build caskzfs

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/cask-storage/cask/internal/app/targetd"
	"github.com/cask-storage/cask/internal/app/targetd/frontend"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/replica"
	"github.com/cask-storage/cask/pkg/store/dmu"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

// clonedVolume is a real target with one real replica, in this process. It stands in for the
// Volume object of that target.
type clonedVolume struct {
	t             *testing.T
	name, address string // of its snapshots
	extent        *onExtent
	content       chan target.Snapshotter
	copied        chan struct{}

	mu       sync.Mutex
	settings target.Settings
	changed  chan struct{}
	health   target.SourceHealth
}

func (*clonedVolume) Admit(context.Context, string) error                       { return nil }
func (*clonedVolume) Changed() <-chan struct{}                                  { return nil }
func (*clonedVolume) Run(context.Context) error                                 { return nil }
func (*clonedVolume) Settle(context.Context, func(context.Context) error) error { return nil }
func (v *clonedVolume) Snapshots(_ context.Context, t target.Snapshotter)       { v.content <- t }

func (v *clonedVolume) First(context.Context) (target.Settings, error) {
	s, _, err := v.Settings()
	return s, err
}

func (v *clonedVolume) Settings() (target.Settings, <-chan struct{}, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.settings, v.changed, nil
}

func (v *clonedVolume) Copied(_ context.Context, remaining uint64) error {
	if remaining == 0 {
		close(v.copied)
	}
	return nil
}

func (v *clonedVolume) ReportSource(_ context.Context, h target.SourceHealth) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.health = h
	return nil
}

func (v *clonedVolume) editSource(edit func(*target.Source)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	edit(&v.settings.Source)
	close(v.changed)
	v.changed = make(chan struct{})
}

func listenOnLoopback(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// startVolume starts a volume of size bytes. A clone copies nothing before copyNow.
func startVolume(t *testing.T, name string, size uint64, from target.Source) *clonedVolume {
	t.Helper()
	dir, replicas, snapshots := t.TempDir(), listenOnLoopback(t), listenOnLoopback(t)
	if from != (target.Source{}) {
		from.From = time.Now().Add(time.Hour)
	}
	size += from.Head()
	ids := []quorum.ReplicaID{"r0"}
	v := &clonedVolume{t: t, name: name, address: snapshots.Addr().String(), extent: &onExtent{o: dmu.Options{Path: filepath.Join(dir, "extent"), Pool: name}},
		content: make(chan target.Snapshotter, 1), copied: make(chan struct{}), changed: make(chan struct{}),
		settings: target.Settings{Size: size, Source: from, Layout: volume.Layout{Level: quorum.Quorum, Replicas: ids},
			Addresses: map[quorum.ReplicaID]string{"r0": replicas.Addr().String()}}}
	record := target.FileAuthority{Path: filepath.Join(dir, "record.json")}
	if err := errors.Join(snapshots.Close(), record.CreateRecord(volume.Record{Voters: ids}),
		os.WriteFile(v.extent.o.Path, nil, 0o600), os.Truncate(v.extent.o.Path, int64(replica.ExtentSize(size)))); err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})).With("volume", name)
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() { // ends with the test
		server := replica.NewServer(replica.Config{Identity: replica.Identity{Volume: name, Replica: "r0"}, Backing: v.extent, Log: log})
		if err := server.Serve(t.Context(), replicas); err != nil {
			t.Errorf("replica of %s: %v", name, err)
		}
	})
	wg.Go(func() { // ends with the test
		if err := targetd.Run(t.Context(), targetd.Config{Volume: name, Frontend: frontend.NVMe, Listen: "127.0.0.1:0", Snapshots: v.address,
			Authority: record, Keeper: record, Cluster: v, Log: log}); err != nil {
			t.Errorf("target of %s: %v", name, err)
		}
	})
	v.await("it serves", func() bool { _, known, _ := v.served().Session(); return known && v.served().Size() > 0 })
	return v
}

// servedContent is what the target process hands to its cluster.
type servedContent interface {
	target.Snapshotter
	frontend.Source
	ReadSnapshot(ctx context.Context, seq history.Seq, p []byte, off uint64) error
	Allocated(ctx context.Context, seq history.Seq, from uint64) (volume.Page, error)
}

func (v *clonedVolume) served() servedContent {
	c := <-v.content
	v.content <- c
	return c.(servedContent)
}

func (v *clonedVolume) await(what string, done func() bool) {
	v.t.Helper()
	for end := time.Now().Add(2 * time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			v.t.Fatalf("volume %s: waited in vain until %s", v.name, what)
		}
	}
}

// awaitSource waits for a report with this reason, and returns its message.
func (v *clonedVolume) awaitSource(reason string) (message string) {
	v.t.Helper()
	v.await(fmt.Sprintf("its source has the reason %q", reason), func() bool {
		v.mu.Lock()
		defer v.mu.Unlock()
		message = v.health.Message
		return v.health.Reason == reason
	})
	return message
}

func (v *clonedVolume) copyNow() { v.editSource(func(s *target.Source) { s.From = time.Time{} }) }

// copyAll returns how long the copy took.
func (v *clonedVolume) copyAll() time.Duration {
	v.t.Helper()
	began := time.Now()
	v.copyNow()
	select {
	case <-v.copied:
	case <-time.After(10 * time.Minute):
		v.t.Fatalf("volume %s is not copied", v.name)
	}
	return time.Since(began)
}

func (v *clonedVolume) snapshot(name string) target.Source {
	v.t.Helper()
	s, err := v.served().TakeSnapshot(v.t.Context(), name)
	if err != nil {
		v.t.Fatal(err)
	}
	return target.Source{Volume: v.name, Address: v.address, Seq: s.Seq, Size: s.Size}
}

// allocated returns the bytes of a snapshot that a clone would read.
func (v *clonedVolume) allocated(s target.Source) uint64 {
	v.t.Helper()
	page, err := v.served().Allocated(v.t.Context(), s.Seq, 0)
	if err != nil || page.Next != 0 {
		v.t.Fatalf("list of volume %s, next %d: %v", v.name, page.Next, err)
	}
	return page.Extents.Within(block.Extent{Len: s.Size}).Bytes()
}
