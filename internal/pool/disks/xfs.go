package disks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/google/uuid"
	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/pool/blockdev"
	"github.com/cask-storage/cask/pkg/ioc"
)

// XFS is the Format of the engines File and VhostUser.
type XFS struct {
	// Files is for each disk, which is mounted below Files.Dir.
	Files ioc.FileConfig
	// FormerNodes returns the present value for Files.FormerNodes. It may be nil.
	FormerNodes func() string
}

const xfsLabel = "cask"

// Identify implements Format: magic number, UUID and label of the superblock.
func (XFS) Identify(d blockdev.Device) (string, error) {
	b, err := d.Read(0, 4096)
	if err != nil || string(b[:4]) != "XFSB" || unix.ByteSliceToString(b[108:120]) != xfsLabel {
		return "", err
	}
	return uuid.UUID(b[32:48]).String(), nil
}

// Check implements Format.
func (XFS) Check(blockdev.Device) error { return nil }

// Make implements Format. It is not interrupted: half a file system would have to be wiped by hand.
func (XFS) Make(_ context.Context, d blockdev.Device, id string) error {
	if out, err := exec.Command("mkfs.xfs", "-q", "-K", "-L", xfsLabel, "-m", "uuid="+id, d.Node()).CombinedOutput(); err != nil {
		return fmt.Errorf("mkfs.xfs: %w: %.200s", err, out)
	}
	return nil
}

// Open implements Format. If replicas still have files of an earlier mount, the kernel shares
// the file system with them.
func (x XFS) Open(ctx context.Context, d blockdev.Device, id string) (_ Store, err error) {
	cfg := x.Files
	cfg.Dir, cfg.NewID, cfg.FirstUse = filepath.Join(cfg.Dir, id), id, true
	if x.FormerNodes != nil {
		cfg.FormerNodes = x.FormerNodes()
	}
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, err
	}
	if err := unix.Mount(d.Node(), cfg.Dir, "xfs", unix.MS_NOATIME|unix.MS_NODEV|unix.MS_NOEXEC|unix.MS_NOSUID, ""); err != nil {
		return nil, fmt.Errorf("mount: %w", err)
	}
	m := &mounted{dir: cfg.Dir}
	if m.root, err = os.Open(cfg.Dir); err == nil {
		m.FileEngine, err = ioc.OpenFile(ctx, cfg)
	}
	if err != nil {
		return nil, errors.Join(err, m.unmount())
	}
	return m, nil
}

type mounted struct {
	*ioc.FileEngine
	dir  string
	root *os.File // of the disk, whatever is mounted at dir later
}

// Stop shuts the file system down without a write, which is like a loss of power. See
// ioctl_xfs_goingdown(2).
func (m *mounted) Stop(context.Context) {
	const goingDown, noLogFlush = 0x8004587d, 2
	_ = unix.IoctlSetPointerInt(int(m.root.Fd()), goingDown, noLogFlush) // it may be down already
}

func (m *mounted) Close() error { return errors.Join(m.FileEngine.Close(), m.unmount()) }

func (m *mounted) unmount() error {
	m.root.Close()
	return unix.Unmount(m.dir, unix.MNT_DETACH)
}
