package disks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/ioc"
)

var _ ioc.PrivateEngine = (*Pool)(nil)

var errGivenUp = errors.New("the disk is declared lost")

// ErrUnlisted is the class of the error of Config.Where for an extent that no Volume has.
var ErrUnlisted = errors.New("the extent is not listed")

// findDisk is diskOf for an extent that exists. So that it can be recovered, one without a Volume
// is looked for on all disks.
func (p *Pool) findDisk(ctx context.Context, name string) (disk, error) {
	d, err := p.diskOf(ctx, name)
	if !errors.Is(err, ErrUnlisted) {
		return d, err
	}
	all, _ := p.now()
	all = slices.DeleteFunc(all, func(d disk) bool {
		return !slices.ContainsFunc(d.extents, func(x ioc.Extent) bool { return x.Name == name })
	})
	switch len(all) {
	case 0:
		return disk{}, err
	case 1:
		return p.openDisk(name, all[0].id)
	}
	return disk{}, &ioc.Error{Code: ioc.CodeBusy, Object: fmt.Sprintf("extent %q", name), Detail: "several disks of this node have it; remove all but one"}
}

// diskOf returns the open disk of an extent.
func (p *Pool) diskOf(ctx context.Context, name string) (disk, error) {
	id, err := p.Where(ctx, name)
	if err != nil {
		return disk{}, err
	}
	return p.openDisk(name, id)
}

// openDisk returns the disk with this ID if it is open. name is that of an extent on it.
func (p *Pool) openDisk(name, id string) (disk, error) {
	all, t := p.now()
	d := disk{state: v1alpha1.DiskMissing}
	if i := slices.IndexFunc(all, func(d disk) bool { return id != "" && d.id == id }); i >= 0 {
		d = all[i]
	}
	e := &ioc.Error{Code: ioc.CodeIO, Object: fmt.Sprintf("extent %q", name), Detail: fmt.Sprintf("its disk %s is %s; see kubectl cask pools", id, d.state)}
	switch {
	case d.store != nil && d.state != v1alpha1.DiskFailed:
		return d, nil
	case d.state == v1alpha1.DiskStarting:
		e.Code = ioc.CodeUnavailable
	case id == "":
		e.Detail, e.Cause = "its Volume names no disk; replace the replica", errGivenUp
	case t.Pool.GivenUp(id):
		e.Cause = errGivenUp
	}
	return disk{}, e
}

// Create implements ioc.Engine. Paths are relative to the disk.
func (p *Pool) Create(ctx context.Context, name string, size uint64) (string, error) {
	d, err := p.diskOf(ctx, name)
	if err != nil {
		return "", err
	}
	return d.store.Create(ctx, name, size)
}

// Open implements ioc.Engine.
func (p *Pool) Open(ctx context.Context, name string) (ioc.Extent, error) {
	d, err := p.findDisk(ctx, name)
	if err != nil {
		return ioc.Extent{}, err
	}
	return d.store.Open(ctx, name)
}

// Grow implements ioc.Engine.
func (p *Pool) Grow(ctx context.Context, name string, size uint64) error {
	d, err := p.diskOf(ctx, name)
	if err != nil {
		return err
	}
	return d.store.Grow(ctx, name, size)
}

// Release implements ioc.Releaser.
func (p *Pool) Release(ctx context.Context, name string, size uint64) (ioc.Extent, error) {
	d, err := p.diskOf(ctx, name)
	if err != nil {
		return ioc.Extent{}, err
	}
	return ioc.Release(ctx, d.store, name, size)
}

// Delete implements ioc.Engine. An extent on a disk that is declared lost counts as deleted.
func (p *Pool) Delete(ctx context.Context, name string) error {
	d, err := p.diskOf(ctx, name)
	if err == nil {
		err = d.store.Delete(ctx, name)
	} else if errors.Is(err, errGivenUp) {
		err = nil
	}
	if err != nil && !errors.Is(err, ioc.ErrNotFound) {
		return err
	}
	place, placeErr := p.Place(ctx, name)
	return cmp.Or(placeErr, os.RemoveAll(place), err)
}

// Handle implements ioc.Private.
func (p *Pool) Handle(ctx context.Context, name string) (ioc.Extent, *os.File, error) {
	d, err := p.findDisk(ctx, name)
	if err != nil {
		return ioc.Extent{}, nil, err
	}
	p.mu.Lock()
	generation := fmt.Sprint(d.Key, p.failures[d.id])
	p.mu.Unlock()
	x, f, err := d.store.Handle(ctx, name)
	x.Access.Generation = generation
	return x, f, err
}

// Place implements ioc.Private.
func (p *Pool) Place(ctx context.Context, name string) (string, error) {
	return p.Home.Place(ctx, name)
}

// List implements ioc.Engine, as of the last Refresh.
func (p *Pool) List(context.Context) (extents []ioc.Extent, _ error) {
	all, _ := p.now()
	for _, d := range all {
		for _, x := range d.extents {
			x.Disk = d.id
			extents = append(extents, x)
		}
	}
	slices.SortFunc(extents, func(a, b ioc.Extent) int { return cmp.Compare(a.Name, b.Name) })
	return extents, nil
}

// Status implements ioc.Engine, as of the last Refresh. Available is the most of one disk.
func (p *Pool) Status(ctx context.Context) (ioc.Status, error) {
	home, err := p.Home.Status(ctx)
	sum := ioc.Status{Pool: home.Pool, Node: home.Node, PoolID: home.PoolID, Engine: "disks"}
	all, t := p.now()
	for _, d := range all {
		sum.Capacity += d.status.Capacity
		sum.Free += d.status.Free
		sum.Promised += d.status.Promised
		sum.Allocated += d.status.Allocated
		sum.Extents += d.status.Extents
		sum.Faulty += d.status.Faulty
		shown := d.describe()
		if t.complete(&shown); shown.Open() {
			sum.Available = max(sum.Available, d.status.Available)
		}
	}
	return sum, err
}
