package snapshotio

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cask-storage/cask/internal/sys/waittest"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replication/peer"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/volume"
)

// folder makes a folder of keys with one file.
func folder(t *testing.T, name, key string) peer.Keys {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(key), 0o600); err != nil {
		t.Fatal(err)
	}
	return peer.Keys{Dir: dir}
}

// source is a volume with the snapshot 7.
type source struct {
	content []byte
	fail    atomic.Pointer[error]
}

func (s *source) read(_ context.Context, seq history.Seq, p []byte, off uint64) error {
	if err := s.fail.Load(); err != nil {
		return *err
	}
	if seq != 7 {
		return volume.ErrNoSnapshot
	}
	copy(p, s.content[off:])
	return nil
}

// serve serves the volume at addr until the function that it returns is called.
func (s *source) serve(t *testing.T, keys peer.Keys, addr string) (string, func()) {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- Server{Volume: "a", Keys: keys, Read: s.read, Log: slog.New(slog.DiscardHandler)}.Serve(ctx, l)
	}()
	stop := func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	return l.Addr().String(), stop
}

func reader(t *testing.T, addr string, keys peer.Keys, seq history.Seq) *Reader {
	t.Helper()
	r := NewReader(Options{Address: addr, Volume: "a", Seq: seq, Keys: keys, Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(r.Close)
	return r
}

// TestRead: the copy reads the snapshot, also when the source restarts in between, and hears
// what cannot be read.
func TestRead(t *testing.T) {
	key := peer.NewKey()
	only, err := peer.SnapshotKey([]byte(key))
	if err != nil {
		t.Fatal(err)
	}
	s := &source{content: append(bytes.Repeat([]byte{5}, 8192), make([]byte, 8192)...)}
	addr, stop := s.serve(t, folder(t, peer.KeyFile, key), "127.0.0.1:0")
	copies := folder(t, peer.SourceFile, only)
	r := reader(t, addr, copies, 7)
	for range 2 {
		for _, off := range []uint64{4096, 8192} {
			got := bytes.Repeat([]byte{9}, 4096)
			if err := r.ReadAt(t.Context(), got, off); err != nil || !bytes.Equal(got, s.content[off:off+4096]) {
				t.Fatalf("read at %d: %v", off, err)
			}
		}
		stop()
		_, stop = s.serve(t, folder(t, peer.KeyFile, key), addr)
	}
	defer func() { stop() }()
	if err := reader(t, addr, copies, 8).ReadAt(t.Context(), make([]byte, 512), 0); !errors.Is(err, volume.ErrNoSnapshot) {
		t.Errorf("a snapshot that does not exist: %v", err)
	}
	s.fail.Store(&block.ErrMedium)
	if err := r.ReadAt(t.Context(), make([]byte, 512), 0); !errors.Is(err, block.ErrMedium) {
		t.Errorf("a damaged block: %v", err)
	}
}

// TestKeys: only the key that is derived from that of the volume reads its snapshots. While a
// volume cannot be read, ReadAt tries until its context ends.
func TestKeys(t *testing.T) {
	key := peer.NewKey()
	s := &source{content: make([]byte, 512)}
	addr, stop := s.serve(t, folder(t, peer.KeyFile, key), "127.0.0.1:0")
	defer stop()
	for name, keys := range map[string]peer.Keys{"the volume's own": folder(t, peer.SourceFile, key), "another": folder(t, peer.SourceFile, peer.NewKey()), "none": {}} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		if err := reader(t, addr, keys, 7).ReadAt(ctx, make([]byte, 512), 0); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%s: %v", name, err)
		}
		cancel()
	}
}

// TestManyCopies: copies that use all their connections leave some for the next one.
func TestManyCopies(t *testing.T) {
	key := peer.NewKey()
	addr, stop := (&source{content: make([]byte, 512)}).serve(t, folder(t, peer.KeyFile, key), "127.0.0.1:0")
	defer stop()
	keys, err := peer.SnapshotsOf([]byte(key))
	for n := 0; n < 10*atOnce && err == nil; n++ {
		err = reader(t, addr, keys, 7).read(t.Context(), request{make([]byte, 512), 0, patient})
	}
	if err != nil {
		t.Error(err)
	}
}

// TestAllocatedOfOlderTarget: a target of v0.2.0 answers with its list of changes, which can lack
// blocks that it cannot read. Everything counts as allocated then.
func TestAllocatedOfOlderTarget(t *testing.T) {
	key, l := peer.NewKey(), listen(t)
	keys, err := peer.SnapshotsOf([]byte(key))
	if err != nil {
		t.Fatal(err)
	}
	old := Server{Volume: "a", Keys: folder(t, peer.KeyFile, key), Log: slog.New(slog.DiscardHandler),
		Changed: func(context.Context, store.Span, uint64) (volume.Page, error) { return volume.Page{}, nil }}
	go func() { _ = old.Serve(t.Context(), l) }() // ends with the test
	data, next, err := reader(t, l.Addr().String(), keys, 7).Allocated(t.Context(), 4096)
	if err != nil || next != 0 || data.Within(block.Extent{Off: 4096, Len: 1 << 50}).Bytes() != 1<<50 {
		t.Errorf("%v, next %d: %v", data, next, err)
	}
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// TestAbandonedRequestEnds: a store that does not answer keeps nothing of the readers that have left.
func TestAbandonedRequestEnds(t *testing.T) {
	key := peer.NewKey()
	only, _ := peer.SnapshotKey([]byte(key))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	reading, giveUp := context.WithCancel(t.Context())
	var ended atomic.Bool
	s := Server{Volume: "a", Keys: folder(t, peer.KeyFile, key), Remote: true, Log: slog.New(slog.DiscardHandler),
		Read: func(ctx context.Context, _ history.Seq, _ []byte, _ uint64) error {
			giveUp()
			<-ctx.Done()
			ended.Store(true)
			return ctx.Err()
		}}
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() { _ = s.Serve(t.Context(), l) }) // ends with the test's context
	if err := reader(t, l.Addr().String(), folder(t, peer.SourceFile, only), 7).ReadAt(reading, make([]byte, 512), 0); err == nil {
		t.Error("the read has succeeded")
	}
	waittest.For(t, "the server has ended the request", ended.Load)
}
