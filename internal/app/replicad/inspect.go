package replicad

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/cask-storage/cask/internal/pool/qsd"
	"github.com/cask-storage/cask/internal/rules/inspection"
	"github.com/cask-storage/cask/pkg/block/origin"
	"github.com/cask-storage/cask/pkg/ioc"
	"github.com/cask-storage/cask/pkg/replica"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/vhostuser"
)

// Viewer opens the store on an extent without changing it, and calls look. With a back end, path
// is only a lock.
type Viewer func(path string, backEnd vhostuser.Source, look func(store.View) error) error

// Inspect reads an extent through the IO container at Socket, or else in PoolDir.
func (c Config) Inspect(ctx context.Context, extent string, view Viewer) inspection.Report {
	r := inspection.Report{Extent: extent}
	cut := max(strings.LastIndexByte(extent, '-'), 0)
	id := replica.Identity{Volume: extent[:cut], Replica: strings.TrimPrefix(extent[cut:], "-")}
	err := c.viewExtent(ctx, extent, view, func(v store.View) error { return fillReport(&r, v, id) })
	if err != nil {
		damaged := errors.Is(err, store.ErrCorrupt) || errors.Is(err, store.ErrTruncated) || errors.Is(err, store.ErrNotFound)
		var missing store.KeyError
		errors.As(err, &missing)
		return inspection.Report{Extent: extent, Error: err.Error(), Damaged: damaged, KeyID: missing.ID}
	}
	return r
}

func (c Config) viewExtent(ctx context.Context, extent string, view Viewer, look func(store.View) error) error {
	if c.Socket == "" {
		return view(filepath.Join(c.PoolDir, "extents", extent+".img"), nil, look)
	}
	engine := ioc.Client{Socket: c.Socket}
	x, err := engine.Open(ctx, extent)
	if err != nil {
		return err
	}
	if x.Access.Protocol == ioc.Zvol {
		return c.zvols(ctx, extent).inspect(look)
	}
	if x.Access.Protocol != "" {
		lock, err := os.MkdirTemp("", "inspect")
		if err != nil {
			return err
		}
		return errors.Join(view(lock, qsd.Source{Life: ctx, Engine: engine, Name: extent}, look), os.Remove(lock))
	}
	_, f, err := engine.Handle(ctx, extent)
	if err != nil {
		return err
	}
	defer f.Close()
	return view(fmt.Sprintf("/proc/self/fd/%d", f.Fd()), nil, look)
}

func fillReport(r *inspection.Report, v store.View, id replica.Identity) error {
	s, err := replica.ReadStanding(v, id)
	if err != nil {
		return err
	}
	r.Size, r.RecordSize, r.Mark, r.KeyID = v.Size, v.BlockSize, v.Mark, v.KeyID
	r.Promised, r.History, r.HasData, r.Rebuilding = s.Promised, s.History, s.HasData, s.Rebuilding
	if json.Valid(v.Description) {
		r.Description, r.Described = v.Description, s.Described
	}
	for _, x := range v.Snapshots {
		r.Snapshots = append(r.Snapshots, inspection.Snapshot{Name: x.Name, Seq: x.Seq})
	}
	start := readStart(v, 0)
	if head, ok := origin.ReadInfo(start); ok && head.Size < v.Size {
		r.Copy = &inspection.Copy{Size: head.Size, Copied: head.Copied, Source: head.Name}
		start = readStart(v, origin.Head(head.Size))
	}
	r.FileSystem = findFileSystem(start)
	return nil
}

// readStart returns zeroes for what cannot be read: one bad block does not make an extent useless.
func readStart(v store.View, off uint64) []byte {
	b := make([]byte, 2048)
	if v.ReadAt(b, off) != nil {
		clear(b)
	}
	return b
}

// findFileSystem looks at the magic numbers of the superblocks.
func findFileSystem(start []byte) string {
	const extMagicAt = 1024 + 56
	switch {
	case string(start[:4]) == "XFSB":
		return "xfs"
	case string(start[extMagicAt:extMagicAt+2]) == "\x53\xef":
		return "ext4"
	}
	return ""
}
