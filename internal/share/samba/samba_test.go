package samba

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/share/sharetest"
)

func TestMain(m *testing.M) {
	if os.Args[0] != sharetest.TestProgram {
		os.Exit(sharetest.RunInOwnNetwork(m))
	}
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM)
	port, _ := strconv.Atoi(os.Args[2])
	err := Run(ctx, Options{Data: "/share", Accounts: "/tmp/accounts", RunDir: "/run", ServingURL: os.Args[1], Port: port, Owner: os.Args[3], Log: slog.Default()})
	stop()
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

type output struct {
	sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.Lock()
	defer o.Unlock()
	return o.text.Write(p)
}

func (o *output) String() string {
	o.Lock()
	defer o.Unlock()
	return o.text.String()
}

// pod is Run in a container, next to a stand-in for the NFS server's endpoint.
type pod struct {
	*testing.T
	data, secret, port string
	nfs                *httptest.Server
	serving            atomic.Bool
	asked              atomic.Int32
	log                output
	pid                int
	judges             sharetest.Container
}

var ports atomic.Int32

const alice = "alice%secret"

func startPod(t *testing.T, owner string, keys map[string]string) *pod {
	t.Parallel()
	p := &pod{T: t, data: t.TempDir(), secret: t.TempDir(), port: fmt.Sprint(444 + ports.Add(1))}
	p.judges = sharetest.Container{Root: sharetest.UnpackedRoot(t, "judges")}
	must(t, os.Chmod(p.data, 0o777))
	writeSecret(t, p.secret, keys)
	p.nfs = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.asked.Add(1)
		if !p.serving.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}))
	cmd := sharetest.Container{Root: sharetest.UnpackedRoot(t, "smb"), Capabilities: sharetest.SMBCapabilities,
		Mounts: map[string]string{"/share": p.data, "/tmp/accounts": p.secret}}.Command(t, sharetest.TestProgram, p.nfs.URL, p.port, owner)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &p.log, &p.log, 10*time.Second
	cmd.Cancel = func() error { return cmd.Process.Signal(unix.SIGTERM) }
	must(t, cmd.Start())
	p.pid = cmd.Process.Pid
	t.Cleanup(func() {
		if _ = cmd.Wait(); !cmd.ProcessState.Success() || t.Failed() {
			t.Errorf("%v:\n%s", cmd.ProcessState, p.log.String())
		}
		p.nfs.Close()
	})
	return p
}

func startServing(t *testing.T) *pod {
	p := startPod(t, "1234:5678", map[string]string{"alice": "secret"})
	p.serve()
	return p
}

func (p *pod) serve() {
	p.serving.Store(true)
	p.await("smbd listens", p.listens)
}

func (p *pod) await(what string, done func() bool) {
	p.Helper()
	for deadline := time.Now().Add(30 * time.Second); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			p.Fatalf("timed out: %s", what)
		}
	}
}

func (p *pod) listens() bool {
	c, err := net.Dial("tcp", "127.0.0.1:"+p.port)
	return err == nil && c.Close() == nil
}

func (p *pod) logged(text string) func() bool {
	return func() bool { return strings.Contains(p.log.String(), text) }
}

// children are those of Run, also adopted ones and zombies.
func (p *pod) children() (pids []string) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", p.pid))
	for _, file := range files {
		text, _ := os.ReadFile(file)
		pids = append(pids, strings.Fields(string(text))...)
	}
	return pids
}

func (p *pod) arguments(login string, more ...string) []string {
	return append([]string{"//127.0.0.1/data", "--configfile=/dev/null", "-p", p.port, "-U", login}, more...)
}

// smbclient returns the output, which ends with "done" after a success.
func (p *pod) smbclient(login, commands string, options ...string) string {
	out, err := p.judges.Command(p, "/usr/bin/smbclient", p.arguments(login, append(options, "-c", commands)...)...).CombinedOutput()
	if err != nil {
		return string(out)
	}
	return string(out) + "done"
}

func (p *pod) expect(got, want string) {
	p.Helper()
	if !strings.Contains(got, want) {
		p.Errorf("no %q in:\n%s", want, got)
	}
}

// session logs in, and returns a function that sends a command.
func (p *pod) session(login string) func(string) {
	cmd := p.judges.Command(p, "/usr/bin/smbclient", p.arguments(login)...)
	in, err := cmd.StdinPipe()
	must(p.T, err)
	must(p.T, cmd.Start())
	p.Cleanup(func() { _ = cmd.Wait() })
	return func(command string) { _, _ = io.WriteString(in, command+"\n") }
}

func (p *pod) mkdirIn(session func(string), name string) {
	p.Helper()
	session("mkdir " + name)
	p.await("the session creates "+name, func() bool { _, err := os.Stat(filepath.Join(p.data, name)); return err == nil })
}

// connection opens a TCP connection that has its own process, and returns a check that it has ended.
func (p *pod) connection() func() bool {
	c, err := net.Dial("tcp", "127.0.0.1:"+p.port)
	must(p.T, err)
	p.Cleanup(func() { c.Close() })
	p.expect(p.smbclient(alice, "ls"), "done") // so smbd has accepted the earlier one
	return func() bool {
		_ = c.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
		_, err := c.Read(make([]byte, 1))
		return !os.IsTimeout(err)
	}
}

func TestLogin(t *testing.T) {
	p := startPod(t, "1234:5678", map[string]string{"alice": "secret\r\n", "Root": " pä%ss 🔑", "007": "x", "-bad": "x"})
	p.serve()
	p.expect(p.log.String(), `-bad`)
	for login, want := range map[string]string{alice: "done", "ALICE%secret": "done", "root% pä%ss 🔑": "done", "007%x": "done",
		"alice%x": "LOGON_FAILURE", "eve%secret": "LOGON_FAILURE", "cask~owner%": "LOGON_FAILURE", "%": "ACCESS_DENIED"} {
		p.expect(login+": "+p.smbclient(login, "ls"), want)
	}
	p.expect(p.smbclient(alice, "ls", "--max-protocol=SMB2_10"), "NT_STATUS_NOT_SUPPORTED")
	must(t, os.Symlink("/run/passwd", p.data+"/link"))
	p.expect(p.smbclient(alice, "get link -"), "NT_STATUS_OBJECT_NAME_NOT_FOUND")
}

func TestOwner(t *testing.T) {
	for _, owner := range []string{"1234:5678", "0:0", "65534:65534", "4000000000:4000000000"} {
		t.Run(owner, func(t *testing.T) {
			p := startPod(t, owner, map[string]string{"alice": "secret"})
			p.serve()
			p.expect(p.smbclient(alice, "mkdir d; put /etc/bash.bashrc d/Grüße"), "done")
			info, err := os.Stat(p.data + "/d/Grüße")
			must(t, err)
			s := info.Sys().(*syscall.Stat_t)
			if got := fmt.Sprintf("%d:%d", s.Uid, s.Gid); got != owner || info.Mode() != 0o764 || info.Size() == 0 {
				t.Errorf("owner %s, mode %v, %d bytes", got, info.Mode(), info.Size())
			}
		})
	}
}

func TestFollowsAccounts(t *testing.T) {
	p := startPod(t, "1234:5678", nil)
	p.serving.Store(true)
	p.await("it says what is missing", p.logged("no valid account"))
	writeSecret(t, p.secret, map[string]string{"alice": "secret"})
	p.await("smbd listens", p.listens)
	session, ended := p.session(alice), p.connection()
	p.mkdirIn(session, "before")
	writeSecret(t, p.secret, map[string]string{"alice": "secret", "bob": "b"})
	p.await("bob logs in", func() bool { return strings.HasSuffix(p.smbclient("bob%b", "ls"), "done") })
	p.mkdirIn(session, "after")
	writeSecret(t, p.secret, map[string]string{"bob": "b"})
	p.await("connections end", ended)
	p.await("alice is refused", func() bool { return strings.Contains(p.smbclient(alice, "ls"), "LOGON_FAILURE") })
	p.expect(p.smbclient("bob%b", "ls"), "done")
}

func TestFollowsNFS(t *testing.T) {
	p := startPod(t, "1234:5678", map[string]string{"alice": "secret"})
	p.await("it asks again", func() bool { return p.asked.Load() > 1 })
	if p.logged("started smbd")() {
		t.Fatal("smbd runs in the grace period")
	}
	p.serve()
	ended := p.connection()
	p.serving.Store(false)
	p.nfs.CloseClientConnections()
	p.await("it stops", p.logged("not served while"))
	if left := p.children(); len(left) > 0 || !ended() {
		t.Errorf("processes %v or a connection are left", left)
	}
	p.serve()
	p.expect(p.smbclient(alice, "ls"), "done")
}

func TestRestartsServer(t *testing.T) {
	p := startServing(t)
	ended := p.connection()
	pid, err := strconv.Atoi(p.children()[0])
	must(t, err)
	must(t, unix.Kill(pid, unix.SIGKILL))
	p.await("the connections of the dead server end", ended)
	p.await("it serves again", func() bool { return strings.HasSuffix(p.smbclient(alice, "ls"), "done") })
}

// Ganesha takes the locks of its clients as these tests do.
func lock(f *os.File, kind int16) error {
	return unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind})
}

func TestPOSIXLockRefusesRead(t *testing.T) {
	p := startServing(t)
	must(t, os.WriteFile(p.data+"/f", []byte("content"), 0o644))
	f, err := os.OpenFile(p.data+"/f", os.O_RDWR, 0)
	must(t, err)
	defer f.Close()
	must(t, lock(f, unix.F_WRLCK))
	p.expect(p.smbclient(alice, "get f -"), "NT_STATUS_FILE_LOCK_CONFLICT")
	must(t, lock(f, unix.F_UNLCK))
	p.expect(p.smbclient(alice, "get f -"), "content")
}
