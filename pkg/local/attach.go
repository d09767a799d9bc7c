package local

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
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
func Attach(ctx context.Context, o Options) (string, error) { return AttachShared(ctx, o, "") }

// AttachShared is Attach for one of several hosts that write to the volume. Each has a name, and
// its own device. The process must run an AttachServer with this name as Shared.
func AttachShared(ctx context.Context, o Options, host string) (string, error) {
	if err := checkSharing(o.Dir, host); err != nil {
		return "", err
	}
	name := attachName(host)
	st, err := ReadState(o.Dir)
	if err != nil {
		return "", err
	}
	if st.NVMe.Addr == "" {
		return "", fmt.Errorf("volume in %s speaks iSCSI, which attach does not: use an iSCSI initiator at %s, or a volume with --frontend nvme", o.Dir, st.ISCSI.Portal)
	}
	if a, live := readAttachment(o.Dir, host); live {
		return a.Device, nil
	}
	if err := start(o.Dir, name, append([]string{o.Exe}, o.Args...)); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	for {
		if a, live := readAttachment(o.Dir, host); live && a.Device != "" {
			return a.Device, nil
		}
		select {
		case <-ctx.Done():
			return "", fmt.Errorf("volume in %s was not attached: %w; see %s", o.Dir, ctx.Err(), filepath.Join(o.Dir, "logs", name+".log"))
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// hostName is the form of the name of a shared attachment.
var hostName = regexp.MustCompile(`^[a-z0-9]{1,16}$`)

// checkSharing refuses to mix shared attachments with one that takes itself for the only writer.
func checkSharing(dir, host string) error {
	if host != "" && !hostName.MatchString(host) {
		return fmt.Errorf("--shared=%.40q: use 1 to 16 lowercase letters and digits", host)
	}
	_, alone := liveAttachment(dir)
	switch {
	case host != "" && alone:
		return fmt.Errorf("the volume in %s is attached without --shared; run cask local detach first", dir)
	case host == "" && len(listSharedHosts(dir)) > 0:
		return fmt.Errorf("the volume in %s is attached with --shared; use that too, or run cask local detach first", dir)
	}
	return nil
}

// attachName is the name of an attachment's state file and log, without the extension.
func attachName(host string) string {
	if host == "" {
		return "attach"
	}
	return "attach-" + host
}

// listSharedHosts returns the names of the shared attachments that are served.
func listSharedHosts(dir string) (hosts []string) {
	files, _ := fs.Glob(os.DirFS(dir), "attach-*.json") // the pattern is valid
	for _, file := range files {
		host := strings.TrimSuffix(strings.TrimPrefix(file, "attach-"), ".json")
		if _, live := readAttachment(dir, host); live {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// attached is DIR/attach.json, or DIR/attach-HOST.json, while the volume is attached.
type attached struct {
	PID    int    `json:"pid"`
	Device string `json:"device"`
	Boot   string `json:"boot,omitempty"` // PID and Device mean nothing in another boot
}

// liveAttachment reads attach.json, and reports whether its process still serves.
func liveAttachment(dir string) (attached, bool) { return readAttachment(dir, "") }

func readAttachment(dir, host string) (attached, bool) {
	var a attached
	err := readJSON(filepath.Join(dir, attachName(host)+".json"), &a)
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
	Shared string       // the host's name, if several write to the volume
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
		HostNQN: volume.HostNQN(hostname, "local"+s.Shared), HostID: nvme.UUID(uuid.NewSHA1(uuid.NameSpaceURL, []byte(s.Dir+s.Shared))), Log: s.Log})
	if err != nil {
		return err
	}
	defer dev.Close()
	a, err := attach.Serve(ctx, attach.Options{Device: dev, Name: st.Name, Shared: s.Shared != "", Helper: s.Helper, Log: s.Log})
	if err != nil {
		return err
	}
	file := filepath.Join(s.Dir, attachName(s.Shared)+".json")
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

// Detach takes the block devices away.
func Detach(ctx context.Context, dir string) error {
	for _, host := range append(listSharedHosts(dir), "") {
		if a, live := readAttachment(dir, host); live {
			if err := stop(ctx, dir, a.PID); err != nil {
				return err
			}
		}
	}
	return nil
}
