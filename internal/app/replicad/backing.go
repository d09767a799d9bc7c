package replicad

import (
	"cmp"
	"context"
	"path/filepath"

	"github.com/cask-storage/cask/internal/pool/qsd"
	"github.com/cask-storage/cask/pkg/ioc"
	"github.com/cask-storage/cask/pkg/replica"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/vhostuser"
)

// back sets what keeps the replica's volume.
func (c Config) back(ctx context.Context, cfg *replica.Config) error {
	if dir := cmp.Or(c.Place, c.PoolDir); dir != "" {
		cfg.Turns = ioc.Turns{Dir: dir}
	}
	name := replica.ExtentName(c.Identity)
	z := c.zvols(ctx, name)
	if c.Dataset != "" {
		cfg.Backing = z
		return nil
	}
	engine, err := c.engine(ctx)
	if err != nil {
		return err
	}
	x := replica.Extents{
		Ctx: ctx, Engine: engine, Dir: c.PoolDir, Name: name, Log: c.Log,
		OpenStore: func(path string) (store.Store, error) {
			if filepath.Ext(path) == ioc.ZvolSuffix {
				return z.Open()
			}
			return c.OpenStore(path)
		},
		CreateStore: func(path string, size uint64) (store.Store, error) {
			if filepath.Ext(path) == ioc.ZvolSuffix {
				return z.Create(size)
			}
			return c.CreateStore(path, size)
		},
	}
	if c.Place != "" {
		x.Dir = ioc.HandlesDir
	}
	cfg.Backing, cfg.Grow, cfg.GrowForSnapshot, cfg.Release = x, x.Grow, x.GrowForSnapshot, x.Release
	return nil
}

// engine is the IO container, or the pool directory itself.
func (c Config) engine(ctx context.Context) (ioc.Engine, error) {
	if c.Place != "" {
		return &ioc.Handles{Client: c.client()}, nil
	}
	if c.Socket != "" {
		return c.client(), nil
	}
	dir, err := filepath.Abs(c.PoolDir)
	if err != nil {
		return nil, err
	}
	return ioc.OpenFile(ctx, ioc.FileConfig{Dir: dir, Pool: "local", Node: "local", FirstUse: true, Limits: ioc.DefaultLimits, Log: c.Log})
}

// BackEnd returns the vhost-user back end that a path of OpenStore and CreateStore stands
// for, or nil when it is a file.
func (c Config) BackEnd(life context.Context, path string) vhostuser.Source {
	if place, _ := filepath.Abs(c.Place); path != place {
		return nil
	}
	return qsd.Source{Life: life, Engine: c.client(), Name: replica.ExtentName(c.Identity)}
}

// client reaches the IO container.
func (c Config) client() ioc.Client {
	if c.Place != "" {
		return ioc.Client{Socket: filepath.Join(c.Place, ioc.SocketName)}
	}
	return ioc.Client{Socket: c.Socket}
}
