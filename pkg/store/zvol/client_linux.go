package zvol

import (
	"context"
	"fmt"
	"time"

	"github.com/cask-storage/cask/internal/sys/diskkey"
	"github.com/cask-storage/cask/pkg/store"
)

// usageTimeout is short, because no data depends on that call.
const usageTimeout = 10 * time.Second

// client is the node of a volume whose Dataset is in this process, or in another one.
type client struct {
	ctx  context.Context // ends waits
	send func(context.Context, request) (answer, error)
}

func (c client) call(r request) (answer, error) { return c.send(c.ctx, r) }

func (c client) change(r request) error {
	_, err := c.call(r)
	return err
}

func (c client) openDevice(r request) (*blockDevice, error) {
	a, err := c.call(r)
	if err == nil && a.device == nil {
		err = fmt.Errorf("the device of %s was not passed; does this process have too many open files? %w", r.Name, store.ErrIO)
	}
	return &blockDevice{a.device}, err
}

// Snapshot implements node.
func (c client) Snapshot(x taken) error {
	return c.change(request{Op: opSnapshot, Name: x.name, ID: x.id, Seq: x.seq})
}

// Snapshots implements node.
func (c client) Snapshots() (out []taken, err error) {
	a, err := c.call(request{Op: opSnapshots})
	for _, x := range a.Snapshots {
		out = append(out, taken{name: x.Name, id: x.ID, seq: x.Seq})
	}
	return out, err
}

// Rename implements node.
func (c client) Rename(from, to string) error {
	return c.change(request{Op: opRename, Name: from, To: to})
}

// Destroy implements node.
func (c client) Destroy(name string) error { return c.change(request{Op: opDestroy, Name: name}) }

// OpenSnapshot implements node.
func (c client) OpenSnapshot(name string) (device, error) {
	return c.openDevice(request{Op: opOpenSnapshot, Name: name})
}

// Resize implements node.
func (c client) Resize(size uint64) error { return c.change(request{Op: opResize, Size: size}) }

// ChangeKey implements upkeep.
func (c client) ChangeKey(k diskkey.Key) error {
	return c.change(request{Op: opChangeKey, Keys: []string{k.Text()}})
}

// SyncIfScarce implements upkeep. It tries to connect only once.
func (c client) SyncIfScarce() error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(c.ctx))
	cancel()
	_, err := c.send(ctx, request{Op: opSyncIfScarce})
	return err
}

// Usage implements upkeep.
func (c client) Usage() (usage, error) {
	ctx, cancel := context.WithTimeout(c.ctx, usageTimeout)
	defer cancel()
	a, err := c.send(ctx, request{Op: opUsage})
	return a.Usage, err
}
