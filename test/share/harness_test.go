//go:build linux

package share

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/node"
	"github.com/cask-storage/cask/csi/publishcontext"
	"github.com/cask-storage/cask/internal/share/gate"
	"github.com/cask-storage/cask/internal/share/layout"
	"github.com/cask-storage/cask/internal/share/link"
	"github.com/cask-storage/cask/internal/share/sharetest"
	"github.com/cask-storage/cask/internal/sys/waittest"
	"github.com/cask-storage/cask/pkg/attach/agent"
	"github.com/cask-storage/cask/pkg/nvme/dhchap"
)

type serverSettings struct {
	Share                 link.Share
	Listen, Plain, Health string
	ServerPort            int
	Allow                 []netip.Prefix
}

// share is a server and its disk.
type share struct {
	serverSettings
	t       testing.TB
	dir     string
	root    string // of the container
	files   string // what clients see, on the disk
	server  *process
	clients gate.Clients
}

var (
	lastPort  atomic.Int32 // the tests have a network of their own
	unpacking sync.Mutex
)

func newPort() int { return 20000 + int(lastPort.Add(1)) }

func newShare(t testing.TB, adjust ...func(*share)) *share {
	t.Helper()
	unpacking.Lock()
	defer unpacking.Unlock()
	root := sharetest.UnpackedRoot(t, "nfs")
	launcher()
	dir, err := os.MkdirTemp("", "share") // short, for sockets
	secrets, errKeys := dhchap.NewSecrets()
	must(t, err, errKeys, os.Chmod(dir, 0o755), os.Mkdir(dir+"/disk", 0o755), os.Mkdir(dir+"/control", 0o755))
	s := &share{t: t, dir: dir, root: root, clients: gate.Clients{}}
	address := func() string { return fmt.Sprint("127.0.0.1:", newPort()) }
	s.serverSettings = serverSettings{Share: link.Share{Volume: "vol", Secrets: secrets}, Listen: address(), Plain: address(), Health: address(), ServerPort: newPort()}
	for _, f := range adjust {
		f(s)
	}
	t.Cleanup(s.cleanUp)
	run(t, exec.Command("mkfs.xfs", "-q", "-d", "file,size=400m,name="+dir+"/image"))
	s.mountDisk()
	s.writeClients()
	s.start()
	return s
}

func (s *share) cleanUp() {
	if s.t.Failed() {
		log, _ := os.ReadFile(s.dir + "/log")
		s.t.Logf("the end of the log:\n%s", log[max(0, len(log)-2500):])
	}
	_ = unix.Unmount(s.dir+"/disk", unix.MNT_DETACH)
	_ = os.RemoveAll(s.dir)
}

func (s *share) mountDisk() {
	run(s.t, exec.Command("mount", "-o", "loop,wsync,nouuid", s.dir+"/image", s.dir+"/disk"))
	dir, err := layout.Prepare(s.dir + "/disk")
	must(s.t, err)
	s.files = filepath.Join(dir, layout.DataDir)
}

func (s *share) start() {
	settings, err := json.Marshal(s.serverSettings)
	must(s.t, err)
	c := sharetest.Container{Root: s.root, Capabilities: append([]int{unix.CAP_MKNOD}, sharetest.SMBCapabilities...),
		Mounts: map[string]string{"/share": filepath.Dir(s.files), controlDir: s.dir + "/control"}}
	s.server = start(s.t, c.Command(s.t, sharetest.TestProgram, "role-server", string(settings)), s.dir+"/log")
}

// shutDownDisk drops all that XFS has not written.
func (s *share) shutDownDisk() {
	const goingDown, noLogFlush = 0x8004587d, 2
	s.ioctl(func(fd int) error { return unix.IoctlSetPointerInt(fd, goingDown, noLogFlush) })
}

func (s *share) ioctl(do func(fd int) error) {
	disk, err := os.Open(s.dir + "/disk")
	must(s.t, err)
	defer disk.Close()
	must(s.t, do(int(disk.Fd())))
}

// crash stops the server as a loss of power does. It comes back on another device.
func (s *share) crash() {
	s.stop()
	s.shutDownDisk()
	s.remount()
	s.start()
}

func (s *share) stop() { s.server.kill() }

// remount copies the image, because the namespaces of other tests may still have the old mount.
func (s *share) remount() {
	run(s.t, exec.Command("cp", "--sparse=always", s.dir+"/image", s.dir+"/next"))
	old, err := os.OpenFile(s.dir+"/disk", unix.O_PATH, 0) // keeps its device number in use
	must(s.t, err, unix.Unmount(s.dir+"/disk", unix.MNT_DETACH), os.Rename(s.dir+"/next", s.dir+"/image"))
	defer old.Close()
	s.mountDisk()
}

// killGanesha leaves the gate running. It waits for the next Ganesha if the gate has just replaced a slow one.
func (s *share) killGanesha() {
	waittest.NoError(s.t, func() error { return unix.Kill(s.findGanesha(), unix.SIGKILL) })
}

// findGanesha returns the child of the server's process.
func (s *share) findGanesha() (pid int) {
	waittest.For(s.t, "Ganesha runs", func() bool {
		stats, _ := filepath.Glob("/proc/[0-9]*/stat")
		for _, path := range stats {
			text, _ := os.ReadFile(path)
			if f := strings.Fields(string(text)); len(f) > 3 && f[3] == strconv.Itoa(s.server.pid) && f[2] != "Z" {
				pid, _ = strconv.Atoi(f[0])
			}
		}
		return pid > 1
	})
	return pid
}

func (s *share) writeClients() string {
	text, err := json.Marshal(s.clients)
	must(s.t, err, os.WriteFile(s.dir+"/control/wanted", text, 0o600))
	return string(text)
}

func (s *share) isApplied(wanted string) bool {
	applied, _ := os.ReadFile(s.dir + "/control/applied")
	return string(applied) == wanted
}

func (s *share) applyClients() {
	wanted := s.writeClients()
	waittest.For(s.t, "the gate has the list of clients", func() bool { return s.isApplied(wanted) })
}

// client is a node with one pod.
type client struct {
	t        testing.TB
	id, dir  string // dir is the pod's
	plugin   *node.Server
	agent    *process
	attacher *agent.Client
	publish  *csi.NodePublishVolumeRequest
}

func (s *share) mount(name string) *client {
	s.t.Helper()
	c := s.newNode(name)
	s.clients[c.id] = name
	s.applyClients()
	_, err := c.plugin.NodePublishVolume(context.Background(), c.publish)
	must(s.t, err)
	want := map[bool]string{true: agent.PathKernelNFS, false: agent.PathUserNFS}[inGuest]
	if i := c.info(); inGuest && i.Path != want {
		s.t.Fatalf("the share is mounted by %s: %s", i.Path, i.Why)
	}
	return c
}

func (s *share) newNode(name string) *client {
	home := filepath.Join(s.dir, name)
	must(s.t, os.Mkdir(home, 0o755))
	c := &client{t: s.t, id: rand.Text(), dir: home + "/pod", attacher: agent.NewClient(home + "/run/agent.sock")}
	cmd := exec.Command("/proc/self/exe", "role-agent", home+"/run")
	cmd.Env = append(os.Environ(), "GOGC=100") // as in its pod, whatever the compiler was given
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: unix.SIGKILL}
	c.agent = start(s.t, cmd, s.dir+"/log")
	waittest.NoError(s.t, func() error { _, err := c.attacher.List(context.Background()); return err })
	c.plugin = node.New(node.Options{Node: name, Attacher: c.attacher, TakeMount: c.attacher.TakeMount, Log: slog.New(slog.DiscardHandler)})
	way := publishcontext.Context{Address: s.Listen, Frontend: publishcontext.FrontendNFS, NQN: "nqn.vol", NSID: 1, Attachment: c.id,
		Authentication: v1alpha1.AuthenticationNodes, TLS: s.Share.Encrypt}
	c.publish = &csi.NodePublishVolumeRequest{VolumeId: "vol", PublishContext: way.Map(), StagingTargetPath: home + "/staging", TargetPath: c.dir,
		Secrets: map[string]string{v1alpha1.KeyDHCHAPHost: s.Share.Secrets.Host, v1alpha1.KeyDHCHAPController: s.Share.Secrets.Controller},
		VolumeCapability: &csi.VolumeCapability{AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{}},
			AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER}}}
	s.t.Cleanup(func() {
		if !c.agent.ended() {
			c.force()
		}
		for _, path := range []string{c.dir, home + "/staging"} {
			if last, err := os.OpenFile(path, unix.O_PATH, 0); err == nil {
				_ = unix.Unmount(path, unix.MNT_DETACH)
				go last.Close() // Linux 6.1 tries for minutes to end its session
			}
		}
	})
	return c
}

func (c *client) info() agent.Info {
	i, _, err := c.attacher.Get(context.Background(), "vol")
	must(c.t, err)
	return i
}

func (c *client) force() {
	if err := c.attacher.Detach(context.Background(), agent.DetachRequest{Volume: "vol", Force: true}); err != nil {
		c.t.Error(err)
	}
}

// unmount repeats its calls, as the kubelet does.
func (c *client) unmount() {
	c.t.Helper()
	waittest.NoError(c.t, func() error {
		_, err := c.plugin.NodeUnpublishVolume(context.Background(), &csi.NodeUnpublishVolumeRequest{VolumeId: "vol", TargetPath: c.dir})
		if err == nil {
			_, err = c.plugin.NodeUnstageVolume(context.Background(), &csi.NodeUnstageVolumeRequest{VolumeId: "vol", StagingTargetPath: c.publish.GetStagingTargetPath()})
		}
		return err
	})
}

func (c *client) path(name string) string { return filepath.Join(c.dir, name) }

func (c *client) open(name string, flags int) *os.File {
	c.t.Helper()
	f, err := os.OpenFile(c.path(name), flags, 0o644)
	must(c.t, err)
	return f
}

func (c *client) write(name, text string) {
	c.t.Helper()
	must(c.t, os.WriteFile(c.path(name), []byte(text), 0o644))
}

func expect(t testing.TB, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("%s has %.80q, %v; want %.80q", path, got, err, want)
	}
}

func lock(f *os.File, command int, kind int16) error {
	for {
		if err := unix.FcntlFlock(f.Fd(), command, &unix.Flock_t{Type: kind}); err != unix.EINTR {
			return err
		}
	}
}

func writeAt(f *os.File, text string, offset int64) error {
	_, err := f.WriteAt([]byte(text), offset)
	return err
}

func (s *share) thawIfFrozen() (err error) {
	s.ioctl(func(fd int) error { err = unix.IoctlSetInt(fd, thaw, 0); return nil })
	return err
}

// hasBlockedThread reports whether Ganesha waits for a frozen file system.
func (s *share) hasBlockedThread() bool {
	places, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/wchan", s.findGanesha()))
	return slices.ContainsFunc(places, func(path string) bool {
		text, _ := os.ReadFile(path)
		return strings.Contains(string(text), "percpu_rwsem")
	})
}

// makeXFS mounts a file system of its own at a new directory.
func (s *share) makeXFS(dir string) {
	run(s.t, exec.Command("mkfs.xfs", "-q", "-d", "file,size=400m,name="+dir+".image"))
	run(s.t, exec.Command("mount", "--mkdir", "-o", "loop", dir+".image", dir))
	s.t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
}
