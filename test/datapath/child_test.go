//go:build caskzfs

package datapath

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/rpc"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"

	"github.com/cask-storage/cask/internal/app/replicad"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/replica"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// childEnv has a childConfig as JSON. With it, the test's program is a replica.
const childEnv = "CASK_DATAPATH_REPLICA"

type childConfig struct {
	replica.Identity
	Dir, Listen, Compression string
	Record                   uint32
	extentKind
}

func (c childConfig) buildOptions(path string, size uint64) dmu.Options {
	o := dmu.Options{Path: path, Size: size, BlockSize: c.Record, Compression: c.Compression, Deduplicate: c.Deduplicated}
	if c.Encrypted {
		o.Keys = diskKeys()
	}
	return o
}

// runChild serves a replica as cask-replica does. On file descriptor 3 it also lets the test
// read the store.
func runChild(config string) error {
	var c childConfig
	if err := json.Unmarshal([]byte(config), &c); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	in := &Inspector{}
	cfg, err := replicad.Config{
		Identity: c.Identity, PoolDir: c.Dir, Log: slog.New(slog.NewTextHandler(os.Stderr, nil)).With("process", c.Volume+"/"+c.Replica),
		OpenStore: func(path string) (store.Store, error) { return in.keepStore(dmu.Open(c.buildOptions(path, 0))) },
		CreateStore: func(path string, size uint64) (store.Store, error) {
			return in.keepStore(dmu.Create(c.buildOptions(path, size)))
		},
	}.Core(ctx)
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", c.Listen)
	if err != nil {
		return err
	}
	in.address = l.Addr().String()
	server := replica.NewServer(cfg)
	if err := errors.Join(server.Ready(), rpc.Register(in)); err != nil {
		return err
	}
	go func() {
		rpc.ServeConn(os.NewFile(3, "test"))
		os.Exit(1) // the test is gone
	}()
	return server.Serve(ctx, l)
}

// Inspector reads the store of a replica for the test. Package rpc needs exported names.
type Inspector struct {
	address string
	store   atomic.Pointer[dmu.Store]
}

func (in *Inspector) keepStore(s *dmu.Store, err error) (store.Store, error) {
	if err != nil {
		return nil, err
	}
	in.store.Store(s)
	return s, nil
}

// Address returns where the replica listens.
func (in *Inspector) Address(_ int, out *string) error {
	*out = in.address
	return nil
}

// State is what a store and the replica's record in it say.
type State struct {
	Info       store.Info
	Snapshots  []store.SnapshotInfo
	Membership replication.Membership
	Lost       block.Set
	LostIn     []struct {
		Seq  history.Seq
		Lost block.Set
	}
}

// findLost returns what the replica has given up in a snapshot, or in the volume if seq is 0.
func (s State) findLost(seq history.Seq) block.Set {
	if seq == 0 {
		return s.Lost
	}
	for _, in := range s.LostIn {
		if in.Seq == seq {
			return in.Lost
		}
	}
	return nil
}

// State is empty while the replica has no store.
func (in *Inspector) State(_ int, out *State) error {
	s := in.store.Load()
	if s == nil || s.Meta() == nil {
		return nil
	}
	out.Info, out.Snapshots = s.Info(), s.Snapshots()
	return json.Unmarshal(s.Meta(), out)
}

// View is the volume (Snapshot 0) or a snapshot, as hosts see it: Size bytes after the Head.
type View struct {
	Snapshot   history.Seq
	Head, Size uint64
}

// Read returns the stamps of a view.
func (in *Inspector) Read(v View, out *[]stamp) (err error) {
	*out, err = readStore(in.store.Load(), v)
	return err
}

func readStore(s *dmu.Store, v View) (image, error) {
	read := func(p []byte, off uint64) error {
		if v.Snapshot == 0 {
			return s.ReadAt(p, v.Head+off)
		}
		return s.ReadSnapshot(v.Snapshot, p, v.Head+off)
	}
	return readImage(read, block.Extent{Len: v.Size}, uint64(s.Info().BlockSize), func(err error) bool { return errors.Is(err, store.ErrCorrupt) })
}

// Changed lists the changes in a span, which ends now if it names no snapshot.
func (in *Inspector) Changed(span store.Span, out *[]block.Extent) (err error) {
	if span.Snapshot == 0 {
		*out, err = in.store.Load().Changed(span.Since)
	} else {
		*out, err = in.store.Load().ChangedIn(span)
	}
	return err
}

// Plant changes the store behind the replica's back. The replica must be idle.
func (in *Inspector) Plant(p Planted, _ *int) error {
	s, data := in.store.Load(), change{op: block.OpWrite, extent: p.Extent, stamp: p.Stamp}.buildRequest().Bufs[0]
	if err := s.Apply([]store.Op{{Kind: store.Write, Extent: p.Extent, Data: data}}); err != nil {
		return err
	}
	return s.Flush()
}
