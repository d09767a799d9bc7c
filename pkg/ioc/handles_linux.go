package ioc

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
)

// Handles is the Engine of a replica that sees its place instead of the pool
// directory: the path that Open and Create return leads, from HandlesDir, to a
// descriptor that Handles keeps open. It is the same path each time. For an
// extent that has a back end, the path leads to the place.
type Handles struct {
	Client

	mu   sync.Mutex
	file *os.File
}

// HandlesDir is what the paths of Handles are relative to.
const HandlesDir = "/"

var _ Engine = (*Handles)(nil)

// Open implements Engine.
func (h *Handles) Open(ctx context.Context, name string) (Extent, error) {
	if x, err := h.Client.Open(ctx, name); err != nil || x.Access.Protocol == Zvol {
		return x, err
	} else if x.Access.Protocol != "" { // a handle would disconnect a process that still uses it
		x.Path, err = filepath.Abs(filepath.Dir(h.Socket))
		return x, err
	}
	x, f, err := h.Client.Handle(ctx, name)
	if err != nil {
		return Extent{}, err
	}
	if x.Path, err = h.keep(f); err != nil {
		return Extent{}, ioError(fmt.Sprintf("extent %q", name), "cannot keep its descriptor", err)
	}
	return x, nil
}

// keep puts f in the place of the descriptor before it. What is opened by the path
// is the same file, with flags and locks of its own (proc(5)).
func (h *Handles) keep(f *os.File) (path string, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.file == nil {
		h.file = f
	} else {
		err = syscall.Dup3(int(f.Fd()), int(h.file.Fd()), syscall.O_CLOEXEC)
		f.Close()
	}
	return filepath.Join("proc/self/fd", fmt.Sprint(h.file.Fd())), err
}

// Create implements Engine.
func (h *Handles) Create(ctx context.Context, name string, size uint64) (string, error) {
	if _, err := h.Client.Create(ctx, name, size); err != nil {
		return "", err
	}
	x, err := h.Open(ctx, name)
	return x.Path, err
}
