//go:build linux

// Package layout arranges the file system of a share.
//
//	/                         attribute trusted.cask.share: "1 ready .cask-share"
//	/.cask-share/data/        what pods see
//	/.cask-share/state/       the NFS server's records
//
// The attribute has the version, the stage and the name of the directory. Only root on a node can set
// it, so no file of a user is taken for a layout. The directory has a number at its end if its name
// was in use.
//
// A clone of an ordinary volume has its files in the root. They are moved into data/, in the stage
// "moving". Each step can be repeated after a crash, and none deletes or replaces anything.
//
// Callers see to it that one file system is changed by one call at a time.
package layout

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// The directories of a share.
const (
	DataDir  = "data"
	StateDir = "state"
)

const (
	attribute     = "trusted.cask.share"
	baseName      = ".cask-share"
	moving, ready = "moving", "ready"
)

var (
	markShape      = regexp.MustCompile(`^1 (moving|ready) (\.cask-share[0-9]*)$`)
	publishedShape = regexp.MustCompile(`^/\.cask-share[0-9]*(/data)?$`)
)

// IsPublished reports whether a path within a file system is one that Prepare or Files return for a share.
func IsPublished(path string) bool { return publishedShape.MatchString(path) }

// ErrUnknown means that a newer release has made the layout, or that it is damaged.
var ErrUnknown = errors.New("the layout of the share is not one that this release knows")

type mark struct{ root, stage, name string }

func (m mark) dir() string { return filepath.Join(m.root, m.name) }

// readMark returns a mark without a stage for an ordinary file system.
func readMark(root string) (mark, error) {
	value := make([]byte, 256)
	n, err := unix.Getxattr(root, attribute, value)
	if errors.Is(err, unix.ENODATA) || errors.Is(err, unix.ENOTSUP) || errors.Is(err, unix.ENOENT) {
		return mark{root: root}, nil
	}
	if err != nil {
		return mark{}, fmt.Errorf("read %s of %s: %w", attribute, root, err)
	}
	parts := markShape.FindStringSubmatch(string(value[:n]))
	if parts == nil {
		return mark{}, fmt.Errorf("%w: %s is %q; update Cask", ErrUnknown, attribute, value[:n])
	}
	return mark{root, parts[1], parts[2]}, nil
}

// write makes all earlier changes stable first.
func (m mark) write() error {
	root, err := os.Open(m.root)
	if err != nil {
		return err
	}
	defer root.Close()
	if err := unix.Syncfs(int(root.Fd())); err != nil {
		return err
	}
	if err := unix.Fsetxattr(int(root.Fd()), attribute, fmt.Appendf(nil, "1 %s %s", m.stage, m.name), 0); err != nil {
		return fmt.Errorf("set %s: %w", attribute, err)
	}
	return root.Sync()
}

// Prepare makes a mounted file system that of a share, unless it is. It returns the directory that
// has DataDir and StateDir.
func Prepare(root string) (string, error) {
	m, err := readMark(root)
	if err == nil && m.stage == "" {
		if m.name, err = chooseName(root); err == nil {
			m.stage = moving
			err = m.write()
		}
	}
	if err == nil && m.stage == moving {
		err = m.moveFiles()
	}
	if err != nil {
		return "", fmt.Errorf("lay out the share: %w", err)
	}
	return m.dir(), requireDirs(m.dir(), filepath.Join(m.dir(), DataDir), filepath.Join(m.dir(), StateDir))
}

// Files returns the directory with the user's files in any mounted file system: the data of a
// share, or else the root. A clone of a share can be an ordinary volume.
func Files(root string) (string, error) {
	m, err := readMark(root)
	if err != nil || m.stage == "" {
		return root, err
	}
	dir, err := Prepare(root)
	return filepath.Join(dir, DataDir), err
}

func chooseName(root string) (string, error) {
	for n, name := 1, baseName; ; n, name = n+1, fmt.Sprint(baseName, n) {
		if _, err := os.Lstat(filepath.Join(root, name)); errors.Is(err, os.ErrNotExist) {
			return name, nil
		} else if err != nil {
			return "", err
		}
	}
}

// requireDirs refuses links: an imported image could point anywhere on the node.
func requireDirs(paths ...string) error {
	for _, path := range paths {
		if info, err := os.Lstat(path); err != nil {
			return err
		} else if !info.IsDir() {
			return fmt.Errorf("%w: %s is no directory", ErrUnknown, path)
		}
	}
	return nil
}

func (m mark) moveFiles() error {
	data := filepath.Join(m.dir(), DataDir)
	for _, dir := range []string{m.dir(), data, filepath.Join(m.dir(), StateDir)} {
		if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
			return err
		}
		if err := requireDirs(dir); err != nil {
			return err
		}
	}
	entries, err := os.ReadDir(m.root)
	if err != nil {
		return err
	}
	for _, e := range slices.DeleteFunc(entries, func(e os.DirEntry) bool { return e.Name() == m.name }) {
		from := filepath.Join(m.root, e.Name())
		if err := unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, filepath.Join(data, e.Name()), unix.RENAME_NOREPLACE); err != nil {
			return fmt.Errorf("move %s: %w", from, err)
		}
	}
	if err := m.setPermissions(data); err != nil {
		return err
	}
	m.stage = ready
	return m.write()
}

// setPermissions opens a new share to all users. A clone keeps the permissions of its root.
func (m mark) setPermissions(data string) error {
	dir, err := os.Open(data)
	if err != nil {
		return err
	}
	defer dir.Close()
	if names, _ := dir.Readdirnames(1); len(names) == 0 {
		return dir.Chmod(0o777)
	}
	root, err := os.Stat(m.root)
	if err != nil {
		return err
	}
	owner := root.Sys().(*syscall.Stat_t)
	return errors.Join(dir.Chown(int(owner.Uid), int(owner.Gid)), dir.Chmod(root.Mode()))
}
