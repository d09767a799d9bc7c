package zvol

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/cask-storage/cask/pkg/store"
)

// patience bounds the wait for a device to appear, and for other programs to close it: udev
// looks at each new one.
const patience = 20 * time.Second

// Node runs the zfs command of a node, which fits the module in its kernel.
type Node struct {
	// Root is where this process sees the node's root directory. Empty: it is this process's own.
	Root string
}

// commandPaths are where distributions install zfs. PATH cannot be searched below another root.
var commandPaths = []string{"/usr/sbin/zfs", "/sbin/zfs", "/usr/local/sbin/zfs", "/usr/bin/zfs", "/usr/local/bin/zfs", "/run/current-system/sw/bin/zfs"}

// run returns the rows of the output of zfs.
func (n Node) run(arg ...string) ([][]string, error) { return n.runWithInput("", arg...) }

func (n Node) runWithInput(input string, arg ...string) (rows [][]string, err error) {
	out, complaint, err := n.execute(input, arg)
	if err == nil && arg[0] == "list" && strings.Contains(complaint, "cannot") {
		err = errors.New("the list is not complete") // zfs ends with status 0 then
	}
	if err != nil {
		class := store.ErrIO
		if strings.Contains(complaint, "out of space") || strings.Contains(complaint, "quota exceeded") {
			class = store.ErrNoSpace
		}
		return nil, fmt.Errorf("zfs %s: %w: %w: %s", strings.Join(arg, " "), class, err, strings.TrimSpace(complaint))
	}
	for line := range strings.Lines(out) {
		rows = append(rows, strings.Split(strings.TrimSuffix(line, "\n"), "\t"))
	}
	return rows, nil
}

// execute is never interrupted: it would not be known whether the change was made.
func (n Node) execute(input string, arg []string) (stdout, stderr string, err error) {
	paths := commandPaths
	if n.Root == "" {
		paths = []string{"zfs"}
	}
	for _, path := range paths {
		var out, complaint strings.Builder
		cmd := exec.Command(path, arg...)
		cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input), &out, &complaint
		cmd.Dir, cmd.SysProcAttr = "/", &syscall.SysProcAttr{Chroot: n.Root}
		if err := cmd.Run(); !errors.Is(err, fs.ErrNotExist) {
			return out.String(), complaint.String(), err
		}
	}
	return "", "", fmt.Errorf("the node has none of %s; install the tools of ZFS on it", strings.Join(paths, ", "))
}

// insist repeats a command for a while, because udev opens each new device.
func (n Node) insist(ctx context.Context, arg ...string) error {
	ctx, stop := context.WithTimeout(ctx, patience)
	defer stop()
	for {
		if _, err := n.run(arg...); err == nil || !wait(ctx) {
			return err
		}
	}
}

// wait waits a little, and reports whether ctx is still valid.
func wait(ctx context.Context) bool {
	t := time.NewTimer(50 * time.Millisecond)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return true
	}
}
