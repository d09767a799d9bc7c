// Package replicad runs a replica's process: it opens the replica where its
// volume is kept, and serves targets and probes.
//
// The ZFS engine comes from the program, in Config.OpenStore and CreateStore: only that
// program links it.
package replicad

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/cask-storage/cask/internal/sys/gotune"
	"github.com/cask-storage/cask/internal/sys/probes"
	"github.com/cask-storage/cask/pkg/replica"
	"github.com/cask-storage/cask/pkg/replication/peer"
	"github.com/cask-storage/cask/pkg/store"
)

// Config is what the process needs.
type Config struct {
	replica.Identity
	Listen     string // address for targets
	Health     string // address of the probes; empty: none
	Keys       peer.Keys
	ScrubEvery time.Duration // 0: no scrubs

	// Place is the replica's own directory of an IO container. Without it, PoolDir is
	// the whole pool directory, used through the IO container at Socket, or directly
	// when there is no Socket.
	Place, PoolDir, Socket string
	// OpenStore and CreateStore work on the file of an extent.
	OpenStore   func(path string) (store.Store, error)
	CreateStore func(path string, size uint64) (store.Store, error)
	// WaitsForSpace is that of replica.Config.
	WaitsForSpace func() bool

	// Dataset is a dataset of the node's own ZFS, below which the volume is kept
	// instead.
	Dataset string

	// These describe a new volume. DiskKeys also open an existing one.
	Compression string
	BlockSize   uint32
	Deduplicate bool
	DiskKeys    DiskKeys

	Log *slog.Logger
}

// Run serves until ctx ends or the replica has failed. After an error the process must
// end, because calls of the store may still be under way.
func Run(ctx context.Context, c Config) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var o opening
	probing, endProbes := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	var probesErr error
	wg.Go(func() { // ends with probing
		defer stop()
		probesErr = probes.Server{Address: c.Health, Handler: &o}.Start(probing)
	})
	err := c.serve(ctx, &o)
	endProbes()
	wg.Wait()
	return errors.Join(err, probesErr)
}

// tailBytes is more than a target's window and one operation (volume.Bounds). A longer tail
// would only spare a replica that lags a short rebuild, when the target ends just then.
const tailBytes = 6 << 20

// Core is the configuration of the replica itself.
func (c Config) Core(ctx context.Context) (replica.Config, error) {
	cfg := replica.Config{Identity: c.Identity, Scrub: replica.ScrubConfig{Every: c.ScrubEvery}, Keys: c.Keys, Log: c.Log, TailBytes: tailBytes}
	cfg.WaitsForSpace = c.WaitsForSpace
	err := c.back(ctx, &cfg)
	return cfg, err
}

func (c Config) serve(ctx context.Context, o *opening) error {
	cfg, err := c.Core(ctx)
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", c.Listen)
	if err != nil {
		return fmt.Errorf("listen for targets: %w", err)
	}
	s := replica.NewServer(cfg)
	o.done(s.Handler())
	go gotune.FitProcs(ctx, gotune.Held, gotune.CPU) // ends with ctx, or with the process
	return s.Serve(ctx, l)
}
