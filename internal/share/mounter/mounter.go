//go:build linux

// Package mounter mounts a share in an attach process: with the kernel's NFS client, or else with
// package fusefs. The mount is in no mount table of the node until the node plugin has taken it.
//
//	kernel   NFS ─ loopback of its own network namespace ─ relay ─┐
//	                                                              ├─ link ─ gate
//	FUSE     fusefs ─ nfs ────────────────────────────────────────┘
//
// # Concurrency
//
// The methods of a mount may be called from any goroutine. Its goroutines end before Done is closed,
// except for calls that the kernel has not returned from. These end with the process.
package mounter

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/share/fusefs"
	"github.com/cask-storage/cask/internal/share/link"
	"github.com/cask-storage/cask/internal/share/nfs"
	"github.com/cask-storage/cask/internal/sys/mountfd"
	"github.com/cask-storage/cask/pkg/attach/agent"
)

// SourcePrefix starts the source that mount tables show. The volume's name and ":/" follow.
const SourcePrefix = "cask-share-"

// Mounter has the settings of a node.
type Mounter struct {
	// Patience is that of fusefs.Options.
	Patience time.Duration
	Log      *slog.Logger
}

// mounting is one mount in the making.
type mounting struct {
	Mounter
	agent.MountRequest
	follower *link.Follower
	life     context.Context
	end      context.CancelFunc
}

func (m mounting) source() string { return SourcePrefix + m.Volume + ":/" }
func (m mounting) owner() string  { return link.OwnerPrefix + m.follower.Client.ID }

// Mount is an agent.Mounter. ctx bounds only the mounting.
func (mo Mounter) Mount(ctx context.Context, r agent.MountRequest) (*agent.Mount, error) {
	parts := strings.Split(r.HostNQN, ":")
	if len(parts) < 2 {
		return nil, fmt.Errorf("%w: host %q does not end with a node and an ID", agent.ErrInvalid, r.HostNQN)
	}
	m := mounting{Mounter: mo, MountRequest: r, follower: &link.Follower{Address: r.Address,
		Share:  link.Share{Volume: r.Volume, Secrets: r.Secrets, Encrypt: r.TLS},
		Client: link.Hello{Node: parts[len(parts)-2], ID: parts[len(parts)-1]}}}
	if err := m.follower.Await(ctx); err != nil {
		class := agent.ErrUnreachable
		if errors.Is(err, link.ErrRefused) {
			class = agent.ErrRefused
		}
		return nil, fmt.Errorf("%w: %w; see kubectl cask explain %s", class, err, r.Volume)
	}
	m.life, m.end = context.WithCancel(context.WithoutCancel(ctx))
	mount, err := m.choose(ctx)
	if err != nil {
		m.end()
		return nil, err
	}
	mount.Link = m.describeLink
	return mount, nil
}

func (m mounting) choose(ctx context.Context) (*agent.Mount, error) {
	why := "user space was asked for"
	if !m.UserSpace {
		mount, err := m.mountInKernel()
		if err == nil {
			return mount, nil
		}
		why = "the kernel's NFS client is not used: " + err.Error()
	}
	return m.mountInUserSpace(ctx, why)
}

func (m mounting) describeLink() agent.Link {
	s := m.follower.State()
	l := agent.Link{Connected: s.Err == nil, Refused: s.Refused(), Since: s.Since}
	if s.Err != nil {
		l.Message = s.Err.Error()
	}
	return l
}

func (m mounting) mountInUserSpace(ctx context.Context, why string) (*agent.Mount, error) {
	followed := make(chan struct{})
	go func() { // ends with life
		defer close(followed)
		m.follower.Follow(m.life, func() {})
	}()
	fs, err := fusefs.Connect(m.life, ctx, fusefs.Options{Dial: m.follower.Dial, Owner: m.owner(), Patience: m.Patience, Log: m.Log})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", agent.ErrUnreachable, err)
	}
	conn, root, err := mountFUSE(m.source())
	if err != nil {
		fs.Close()
		return nil, fmt.Errorf("mount FUSE (CAP_SYS_ADMIN and Linux 5.8 are needed): %w", err)
	}
	done := make(chan struct{})
	go func() { // ends with the last mount, or with life
		defer close(done)
		fs.Serve(conn)
		m.end()
		<-followed
	}()
	return &agent.Mount{Root: root, Path: agent.PathUserNFS, Why: why, Done: done, Close: func() {}, Abort: m.end}, nil
}

func mountFUSE(source string) (conn, root *os.File, err error) {
	dev, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("open /dev/fuse: %w", err)
	}
	mount, err := mountfd.New("fuse", unix.MOUNT_ATTR_NODEV, "source="+source, "subtype=cask-share", "fd="+strconv.Itoa(dev), "rootmode=40000", "user_id=0", "group_id=0",
		"max_read="+strconv.Itoa(nfs.MaxData), "allow_other", "default_permissions")
	if err != nil {
		return nil, nil, errors.Join(err, unix.Close(dev))
	}
	return os.NewFile(uintptr(dev), "/dev/fuse"), os.NewFile(uintptr(mount), "fuse"), nil // only a mounted connection can be polled
}
