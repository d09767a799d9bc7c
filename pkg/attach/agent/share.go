//go:build linux

package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// FrontendNFS is the Spec.Frontend of a share. Its attachment is a mount, and Info.Device is that
// mount's device number, as major:minor.
const FrontendNFS = "nfs"

// The paths that a share can take. Both have a child.
const (
	PathKernelNFS = "kernel-nfs"
	PathUserNFS   = "user-space-nfs"
)

const unmountWait = 10 * time.Second

// MountRequest says which share to mount.
type MountRequest struct {
	Request
	Dir       string // of the attachment
	UserSpace bool   // do not try the kernel
}

// Mounter mounts a share. It returns errors of this package's classes.
type Mounter func(context.Context, MountRequest) (*Mount, error)

// Mount is a mounted share.
type Mount struct {
	Root      *os.File // of a detached mount
	Path, Why string
	Link      func() Link
	// Close says that the share is unmounted. Abort fails its I/O. Neither waits for Done.
	Close, Abort func()
	// WindDown says that the process will be killed. It may be repeated, and does not wait. It is nil
	// for a mount that ends with its process.
	WindDown func()
	Done     <-chan struct{}
}

// share is what the child of a share serves.
type share struct {
	*Mount
	mu sync.Mutex // guards Root, which is nil once it is given away
}

func (c *child) mountShare(ctx context.Context) error {
	if c.opt.Mount == nil {
		return fmt.Errorf("%w: this program mounts no shares", ErrInvalid)
	}
	m, err := c.opt.Mount(ctx, MountRequest{Request{c.rec.Spec, c.secret}, c.opt.Dir, c.rec.Path == PathUserNFS})
	if err != nil {
		return fmt.Errorf("share %s at %s: %w", c.rec.Spec.Volume, c.rec.Spec.Address, err)
	}
	var st unix.Statx_t
	if err := unix.Statx(int(m.Root.Fd()), "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, 0, &st); err != nil {
		return fmt.Errorf("stat the root of the share: %w", err)
	}
	c.served = &share{Mount: m}
	c.rec.Path, c.rec.Why, c.rec.Device = m.Path, m.Why, fmt.Sprintf("%d:%d", st.Dev_major, st.Dev_minor)
	return nil
}

func (s *share) ended() <-chan struct{} { return s.Done }
func (s *share) link() Link             { return s.Link() }
func (s *share) release() error         { return nil }

func (s *share) takeRoot() *os.File {
	s.mu.Lock()
	defer s.mu.Unlock()
	root := s.Root
	s.Root = nil
	return root
}

func (s *share) detach() error {
	s.takeRoot().Close()
	s.Close()
	select {
	case <-s.Done:
		return nil
	case <-time.After(unmountWait):
		return fmt.Errorf("%w: the share is still mounted somewhere, or waits for its last writes", ErrBusy)
	}
}

func (s *share) force() error {
	s.Abort()
	s.takeRoot().Close()
	select {
	case <-s.Done:
	case <-time.After(unmountWait): // the agent kills the process
	}
	return nil
}

func (s *share) windDown(w http.ResponseWriter, _ *http.Request) {
	if s.WindDown != nil {
		s.WindDown()
	}
	answer(w, struct{}{}, nil)
}

// sendRoot answers with one byte, and with the mount if no earlier request has got it.
func (s *share) sendRoot(w http.ResponseWriter, _ *http.Request) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	var rights []byte
	if root := s.takeRoot(); root != nil {
		defer root.Close()
		rights = unix.UnixRights(int(root.Fd()))
	}
	_, _, _ = conn.(*net.UnixConn).WriteMsgUnix([]byte{0}, rights, nil) // the caller attaches again
}

// ErrTaken means that the mount of a share has been given away. Detach it, and attach it again.
var ErrTaken = errors.New("the mount of the share has been taken")

// TakeMount returns the root of a share's mount, for move_mount(2). It works once for each attachment.
func (c *Client) TakeMount(ctx context.Context, volume string) (*os.File, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", filepath.Join(filepath.Dir(c.socket), dirName(volume), "sock"))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoAgent, err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := fmt.Fprint(conn, "GET /v1/mount HTTP/1.1\r\nHost: agent\r\n\r\n"); err != nil {
		return nil, err
	}
	control := make([]byte, unix.CmsgSpace(4))
	_, n, _, _, err := conn.(*net.UnixConn).ReadMsgUnix(make([]byte, 1), control)
	if err != nil {
		return nil, err
	}
	messages, err := unix.ParseSocketControlMessage(control[:n])
	if err != nil || len(messages) != 1 {
		return nil, errors.Join(ErrTaken, err)
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil || len(fds) != 1 {
		return nil, errors.Join(ErrTaken, err)
	}
	return os.NewFile(uintptr(fds[0]), volume), nil
}

// windDownShares may be repeated, so it ignores a child that does not answer. An agent that was
// replaced leaves its shares alone: an upgrade tells it to stop, and never kills it.
func (a *Agent) windDownShares(ctx context.Context) {
	if a.isReplaced() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	for _, t := range a.listKernelShares() {
		_ = t.child().call(ctx, "/v1/wind-down", struct{}{}, new(struct{}))
	}
}

func (a *Agent) listKernelShares() (own []*attachment) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range a.attached {
		if t.rec.Path == PathKernelNFS && t.rec.Pod == a.opt.Identity.Pod {
			own = append(own, t)
		}
	}
	return own
}
