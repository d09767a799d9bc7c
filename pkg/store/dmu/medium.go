//go:build caskzfs

package dmu

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"github.com/cask-storage/cask/pkg/store"
)

// medium is an extent that this process has locked.
type medium interface {
	// size fails when the extent is lost.
	size() (uint64, error)
	// refreshSize picks up a new size of the extent.
	refreshSize() error
	// Fd has the lock.
	Fd() uintptr
	Close() error
}

// lockExtent opens the extent, and locks it against other processes.
func lockExtent(o Options) (medium, error) {
	how := os.O_RDWR
	if o.VhostUser != nil || o.readOnly {
		how = os.O_RDONLY
	}
	f, err := os.OpenFile(o.Path, how, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("extent %s: %w", o.Path, store.ErrNotFound)
	}
	if err != nil {
		return nil, fmt.Errorf("extent: %w: %w", store.ErrIO, err)
	}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		err = store.ErrInUse
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("lock extent %s: %w", o.Path, err), f.Close())
	}
	if o.VhostUser != nil {
		return dialVhost(f, o.VhostUser)
	}
	return file{f}, nil
}

type file struct{ *os.File }

func (f file) size() (uint64, error) {
	st, err := f.Stat()
	switch {
	case err != nil:
		return 0, fmt.Errorf("extent %s: %w: %w", f.Name(), store.ErrIO, err)
	case st.Sys().(*syscall.Stat_t).Nlink == 0:
		return 0, fmt.Errorf("extent %s was deleted while it was in use: %w", f.Name(), store.ErrNotFound)
	}
	return uint64(st.Size()), nil
}

func (file) refreshSize() error { return nil }
