// Package movertest has a volume in memory that serves its snapshots to movers, with the real
// server and keys. All methods are safe for concurrent use.
package movertest

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/cask-storage/cask/internal/snapshotio"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replication/peer"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/volume"
)

// Snapshot is the content of the volume after one operation.
type Snapshot struct {
	Data    []byte
	Written block.Set    // since the one before
	Damaged block.Extent // what no replica can read
	NoList  bool         // a request for its changes fails
}

// Volume serves snapshots on loopback.
type Volume struct {
	Address string

	mu        sync.Mutex
	snapshots []Snapshot // the first has Seq 1
}

// Serve runs the server of a volume with this peer.KeyFile until the test ends.
func Serve(t testing.TB, name string, key []byte) *Volume {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, peer.KeyFile), key, 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	v := &Volume{Address: l.Addr().String()}
	server := snapshotio.Server{Volume: name, Keys: peer.Keys{Dir: dir}, Read: v.read, Changed: v.changed, Log: slog.New(slog.DiscardHandler)}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(t.Context(), l) }) // ends with the test
	t.Cleanup(serving.Wait)
	return v
}

// Add takes a snapshot, and returns its Seq.
func (v *Volume) Add(s Snapshot) int64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	s.Data = slices.Clone(s.Data)
	v.snapshots = append(v.snapshots, s)
	return int64(len(v.snapshots))
}

// upTo returns the snapshots that end with this one.
func (v *Volume) upTo(seq history.Seq) ([]Snapshot, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if int(seq) > len(v.snapshots) {
		return nil, volume.ErrNoSnapshot
	}
	return v.snapshots[:seq], nil
}

func (v *Volume) read(_ context.Context, seq history.Seq, p []byte, off uint64) error {
	all, err := v.upTo(seq)
	if err != nil {
		return err
	}
	s, end := all[seq-1], off+uint64(len(p))
	if end > uint64(len(s.Data)) {
		return errors.New("a read beyond the end")
	}
	if off < s.Damaged.Off+s.Damaged.Len && s.Damaged.Off < end {
		return block.ErrMedium
	}
	copy(p, s.Data[off:])
	return nil
}

func (v *Volume) changed(_ context.Context, in store.Span, _ uint64) (page volume.Page, err error) {
	all, err := v.upTo(in.Snapshot)
	if err != nil {
		return page, err
	}
	if all[in.Snapshot-1].NoList {
		return page, errors.New("the replicas make no list")
	}
	for _, s := range all[in.Since:] {
		page.Extents = page.Extents.With(s.Written...)
	}
	return page, nil
}
