package replicad

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/cask-storage/cask/pkg/ioc"
	"github.com/cask-storage/cask/pkg/replica"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/zvol"
)

// iocPatience is how long a call on ZFS waits for the IO container, as during its upgrade.
const iocPatience = 2 * time.Minute

// zvols is a Backing on the ZFS of the node's kernel.
type zvols struct {
	Config
	ctx     context.Context // ends waits
	access  zvol.Access
	options zvol.Options
}

// zvols runs zfs itself if there is a Dataset. Otherwise it asks the IO container.
func (c Config) zvols(ctx context.Context, extent string) zvols {
	z := zvols{Config: c, ctx: ctx, options: zvol.Options{Dataset: extent, BlockSize: c.BlockSize, Compression: c.Compression}}
	if c.Dataset != "" {
		z.options.Dataset = c.Dataset + "/" + extent
	} else {
		z.access.Connect = func(ctx context.Context) (*os.File, error) { return connectZvol(ctx, c.client(), extent) }
	}
	return z
}

// connectZvol tries once even if ctx has ended, so that a replica that stops can finish its work.
func connectZvol(ctx context.Context, client ioc.Client, extent string) (*os.File, error) {
	ctx, cancel := context.WithTimeout(ctx, iocPatience)
	defer cancel()
	for {
		attempt, stop := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		x, socket, err := client.Handle(attempt, extent)
		stop()
		if err == nil && x.Access.Protocol != ioc.Zvol {
			return nil, errors.Join(errors.New("the pool no longer has the engine ZFS"), socket.Close())
		}
		if !errors.Is(err, ioc.ErrUnavailable) {
			return socket, err
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(time.Second / 2):
		}
	}
}

// Open implements replica.Backing. It needs no key for a volume that is not encrypted.
func (z zvols) Open() (store.Store, error) {
	var unusable error
	z.access.Keys, unusable = z.DiskKeys.Load()
	s, err := z.access.Open(z.ctx, z.options)
	return z.opened(s, AdviseOnKey(err, unusable))
}

// Create implements replica.Backing.
func (z zvols) Create(size uint64) (_ store.Store, err error) {
	if z.Deduplicate {
		return nil, fmt.Errorf("the node's ZFS cannot deduplicate one volume in bounded memory; use a pool with another engine: %w", store.ErrFormat)
	}
	if z.access.Keys, err = z.DiskKeys.Load(); err != nil {
		return nil, err
	}
	z.options.Size = size
	return z.opened(z.access.Create(z.ctx, z.options))
}

func (z zvols) opened(s *zvol.Store, err error) (store.Store, error) {
	if err != nil {
		return nil, err
	}
	z.Log.Info("zvol is open", "dataset", z.options.Dataset, "blockSize", s.Info().BlockSize, "key", s.KeyID())
	if s.KeyID() != "" {
		go z.DiskKeys.Follow(z.ctx, s, z.Log) // ends with ctx
	}
	return s, nil
}

func (z zvols) inspect(look func(store.View) error) error {
	z.access.Keys, _ = z.DiskKeys.Load() // the report names a key that is missing
	return z.access.Inspect(z.ctx, z.options, look)
}

var _ replica.Backing = zvols{}
