package zvol

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/store"
)

// connected returns an Access whose sockets lead to serve.
func connected(serve func(context.Context, *os.File)) Access {
	return Access{Connect: func(ctx context.Context) (*os.File, error) {
		fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return nil, err
		}
		go serve(ctx, os.NewFile(uintptr(fds[0]), "server")) // ends with the call
		return os.NewFile(uintptr(fds[1]), "client"), nil
	}}
}

func served(d Dataset) Access {
	return connected(func(ctx context.Context, socket *os.File) { _ = d.Serve(ctx, socket) })
}

// A request that passed would fail with ErrIO: the root is empty, and has no zfs.
func TestRequestsStayInTheirDataset(t *testing.T) {
	c := served(Dataset{Node: Node{Root: t.TempDir()}, Name: "tank/cask/v-r0", MaxSize: 1 << 30}).client(t.Context(), Options{})
	create := func(change func(*request)) request {
		r := request{Op: opCreate, Size: 1 << 20, BlockSize: 8192, Compression: "lz4", Ring: defaultLog}
		change(&r)
		return r
	}
	for name, test := range map[string]struct {
		request
		want error
	}{
		"a valid snapshot":      {request{Op: opSnapshot, Name: "cask_kept_1"}, store.ErrIO},
		"a valid creation":      {create(func(*request) {}), store.ErrIO},
		"another zvol":          {request{Op: opOpen, Name: "../w-r0/vol"}, block.ErrRange},
		"another snapshot":      {request{Op: opOpenSnapshot, Name: "a/../../w-r0/vol"}, block.ErrRange},
		"a range":               {request{Op: opDestroy, Name: "%"}, block.ErrRange},
		"no name":               {request{Op: opDestroy}, block.ErrRange},
		"a second line":         {request{Op: opSnapshot, Name: "a\n"}, block.ErrRange},
		"a rename to elsewhere": {request{Op: opRename, Name: "a", To: "b/c"}, block.ErrRange},
		"beyond the extent":     {request{Op: opResize, Size: 2 << 30}, store.ErrNoSpace},
		"a large volume":        {create(func(r *request) { r.Size = 2 << 30 }), store.ErrNoSpace},
		"a large log":           {create(func(r *request) { r.Ring = 1 << 40 }), block.ErrRange},
		"a second property":     {create(func(r *request) { r.Compression = "lz4,mountpoint=/" }), block.ErrRange},
		"a short key":           {create(func(r *request) { r.Keys = []string{"short"} }), store.ErrKey},
		"of a later release":    {request{Op: "clone"}, store.ErrFormat},
	} {
		if _, err := c.call(test.request); !errors.Is(err, test.want) {
			t.Errorf("%s: %v, want %v", name, err, test.want)
		}
	}
	if _, err := c.call(request{Op: opUsage, Name: strings.Repeat("a", maxRequest)}); err == nil || !strings.Contains(err.Error(), "has not answered") {
		t.Errorf("a request that is too long: %v", err)
	}
}

func TestServerThatEndsIsNoBlankVolume(t *testing.T) {
	a := connected(func(_ context.Context, socket *os.File) { _ = socket.Close() })
	if _, err := a.Open(t.Context(), Options{Dataset: "v-r0"}); !errors.Is(err, store.ErrInUse) {
		t.Errorf("%v, want a failure that passes", err)
	}
}

func TestAnswerNamesTheMissingKey(t *testing.T) {
	err := answerError(fmt.Errorf("open: %w", store.KeyError{ID: "0123"})).err()
	if missing, _ := errors.AsType[store.KeyError](err); missing.ID != "0123" || !errors.Is(err, store.ErrKey) {
		t.Errorf("%v", err)
	}
}
