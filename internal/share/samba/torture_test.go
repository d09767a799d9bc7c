package samba

import (
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"
)

type writerFunc func([]byte)

func (f writerFunc) Write(p []byte) (int, error) { f(p); return len(p), nil }

func ignore([]byte) {}

// relay returns a port that leads to smbd. The functions get the data before its receiver does.
func (p *pod) relay(request, answer writerFunc) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(p.T, err)
	p.Cleanup(func() { l.Close() })
	forward := func(client net.Conn) {
		defer client.Close()
		if server, err := net.Dial("tcp", "127.0.0.1:"+p.port); err == nil {
			go func() { _, _ = io.Copy(io.MultiWriter(request, server), client); server.Close() }() // ends with the client
			_, _ = io.Copy(io.MultiWriter(answer, client), server)
		}
	}
	go func() { // ends with the listener
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go forward(c) // ends with the client
		}
	}()
	return fmt.Sprint(l.Addr().(*net.TCPAddr).Port)
}

func (p *pod) torture(port, suite string) string {
	out, _ := p.judges.Command(p, "/usr/bin/smbtorture", "//127.0.0.1/data", "--configfile=/dev/null", "-p", port, "-U", alice,
		"--basedir=/run", "--target=samba3", suite).CombinedOutput()
	return string(out)
}

func TestDataIsEncrypted(t *testing.T) {
	p := startServing(t)
	must(t, os.WriteFile(p.data+"/f", []byte("content"), 0o644))
	var wire output
	port := p.relay(ignore, func(b []byte) { _, _ = wire.Write(b) })
	p.expect(p.smbclient(alice, "get f -", "-p", port, "--option=client smb encrypt=off"), "content")
	if !strings.Contains(wire.String(), "\xfdSMB") || strings.Contains(wire.String(), "content") {
		t.Errorf("on the wire: %q", wire.String())
	}
}

// smbclient encrypts whenever a server asks, so the relay makes it a client that cannot.
func TestClientWithoutEncryptionIsRefused(t *testing.T) {
	const command, capabilities, canEncrypt = 16, 76, 0x40 // two offsets in a NEGOTIATE, and a bit
	p := startServing(t)
	p.expect(p.smbclient(alice, "ls", "--max-protocol=SMB3_02"), "done")
	port := p.relay(func(b []byte) {
		if len(b) > capabilities && string(b[4:8]) == "\xfeSMB" && b[command] == 0 {
			b[capabilities] &^= canEncrypt
		}
	}, ignore)
	p.expect(p.smbclient(alice, "ls", "-p", port, "--max-protocol=SMB3_02"), "session setup failed: NT_STATUS_ACCESS_DENIED")
}

func TestSMBLockRefusesPOSIXLock(t *testing.T) {
	p := startServing(t)
	var refused atomic.Bool
	port := p.relay(ignore, func([]byte) {
		_ = filepath.WalkDir(p.data, func(path string, _ fs.DirEntry, _ error) error {
			if f, err := os.Open(path); err == nil {
				ask := unix.Flock_t{Type: unix.F_RDLCK}
				if unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &ask) == nil && ask.Type == unix.F_WRLCK {
					refused.Store(true)
				}
				f.Close()
			}
			return nil
		})
	})
	p.expect(p.torture(port, "smb2.lock.contend"), "success: contend")
	if !refused.Load() {
		t.Error("another process could have locked the file while SMB had its lock")
	}
}

// expectedFailures has a part of the message of each, after its cause.
var expectedFailures = map[string]string{
	// These send a request after their logoff. Its key is gone, so smbd cannot decrypt it and disconnects.
	"smb2.connect.connect":    "NT_STATUS_CONNECTION_DISCONNECTED, expected NT_STATUS_USER_SESSION_DELETED",
	"smb2.lock.cancel-logoff": "NT_STATUS_CONNECTION_DISCONNECTED, expected NT_STATUS_FILE_CLOSED",
	// Samba has no resilient handles.
	"smb2.lock.replay_broken_windows": "NT_STATUS_INVALID_DEVICE_REQUEST",
	// Oplocks and durable handles are off.
	"smb2.lock.replay_smb3_specification_durable": "oplock_level was 0",
}

var verdict = regexp.MustCompile(`(?m)^(success|failure|error|skip): (\S+)( \[\n(?s:.*?)\n\])?`)

func TestTorture(t *testing.T) {
	if testing.Short() {
		t.Skip("long test")
	}
	for suite, want := range map[string]int{"smb2.connect": 1, "smb2.rw": 4, "smb2.lock": 26} {
		t.Run(suite, func(t *testing.T) {
			p := startServing(t)
			out := p.torture(p.port, suite)
			verdicts := verdict.FindAllStringSubmatch(out, -1)
			if len(verdicts) < want {
				t.Errorf("only %d tests ran:\n%s", len(verdicts), out)
			}
			for _, v := range verdicts {
				t.Log(v[1], v[2])
				message, expected := expectedFailures[suite+"."+v[2]]
				if failed := v[1] == "failure" || v[1] == "error"; failed != expected || !strings.Contains(v[3], message) {
					t.Errorf("unexpected %s", v[0])
				}
			}
		})
	}
}
