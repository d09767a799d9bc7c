package local

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/cask-storage/cask/pkg/attach"
	"github.com/cask-storage/cask/pkg/nvme"
	nvmehost "github.com/cask-storage/cask/pkg/nvme/host"
	"github.com/cask-storage/cask/pkg/volume"
)

// Attach gives the volume in o.Dir a block device, from a process that o.Exe
// and o.Args start, and returns the device's path.
func Attach(ctx context.Context, o Options) (string, error) {
	st, err := ReadState(o.Dir)
	if err != nil {
		return "", err
	}
	if st.NVMe.Addr == "" {
		return "", fmt.Errorf("volume in %s speaks iSCSI, which attach does not: use an iSCSI initiator at %s, or a volume with --frontend nvme", o.Dir, st.ISCSI.Portal)
	}
	if a, live := liveAttachment(o.Dir); live {
		return a.Device, nil
	}
	if err := start(o.Dir, "attach", append([]string{o.Exe}, o.Args...)); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	for {
		if a, live := liveAttachment(o.Dir); live && a.Device != "" {
			return a.Device, nil
		}
		select {
		case <-ctx.Done():
			return "", fmt.Errorf("volume in %s was not attached: %w; see %s", o.Dir, ctx.Err(), filepath.Join(o.Dir, "logs", "attach.log"))
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// attached is DIR/attach.json, while the volume is attached.
type attached struct {
	PID    int    `json:"pid"`
	Device string `json:"device"`
	Boot   string `json:"boot,omitempty"` // PID and Device mean nothing in another boot
}

// liveAttachment reads attach.json, and reports whether its process still serves.
func liveAttachment(dir string) (attached, bool) {
	var a attached
	err := readJSON(filepath.Join(dir, "attach.json"), &a)
	return a, err == nil && isThisBoot(a.Boot) && runs(a.PID, dir)
}

// isThisBoot also accepts the files of v0.2.0, which name no boot.
func isThisBoot(id string) bool { return id == "" || id == bootID() }

// bootID is empty if the kernel does not tell it.
func bootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}

// ServeAttach runs an AttachServer.
//
// Deprecated: use AttachServer.
func ServeAttach(ctx context.Context, dir string, helper []string) error {
	return AttachServer{Dir: dir, Helper: helper}.Run(ctx)
}

// AttachServer serves a volume's block device.
type AttachServer struct {
	Dir    string       // of the volume
	Helper []string     // attach.Options.Helper
	Log    *slog.Logger // slog's default when nil
}

// Run serves until ctx ends and the device is not mounted.
func (s AttachServer) Run(ctx context.Context) error {
	s.Log = cmp.Or(s.Log, slog.Default())
	if err := attach.PrepareProcess(); err != nil {
		s.Log.Warn("this process may be slow, or killed, when memory is short", "err", err)
	}
	st, err := ReadState(s.Dir)
	if err != nil {
		return err
	}
	hostname, err := os.Hostname()
	if err != nil {
		return err
	}
	dev, err := nvmehost.Attach(ctx, nvmehost.Config{Addr: st.NVMe.Addr, SubsystemNQN: st.NVMe.NQN, NSID: nvme.NSID(st.NVMe.NSID),
		HostNQN: volume.HostNQN(hostname, "local"), HostID: nvme.UUID(uuid.NewSHA1(uuid.NameSpaceURL, []byte(s.Dir))), Log: s.Log})
	if err != nil {
		return err
	}
	defer dev.Close()
	a, err := attach.Serve(ctx, attach.Options{Device: dev, Name: st.Name, Helper: s.Helper, Log: s.Log})
	if err != nil {
		return err
	}
	file := filepath.Join(s.Dir, "attach.json")
	defer os.Remove(file)
	if err := writeJSON(file, attached{os.Getpid(), a.DevicePath(), bootID()}); err != nil {
		return err
	}
	select {
	case <-a.Done():
		return nil
	case <-ctx.Done():
		return a.Close()
	}
}

// Detach takes the block device away.
func Detach(ctx context.Context, dir string) error {
	a, live := liveAttachment(dir)
	if !live {
		return nil
	}
	return stop(ctx, dir, a.PID)
}
