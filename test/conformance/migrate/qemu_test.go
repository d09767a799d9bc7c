//go:build conformance

package migrate

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// patience bounds each step. TCG on a busy machine is slow.
const patience = 3 * time.Minute

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !done(); time.Sleep(10 * time.Millisecond) {
		if t.Failed() || time.Now().After(deadline) {
			t.Fatalf("gave up waiting for %s", what)
		}
	}
}

// progress is what the guest has reported, through any QEMU.
type progress struct {
	rounds, writes, wrong int
	last                  time.Time
	longest               time.Duration // between two rounds, since it was reset
}

// console follows the guest's output.
type console struct {
	t  *testing.T
	mu sync.Mutex
	progress
}

func (c *console) takeLine(line string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var writes, wrong int
	switch _, err := fmt.Sscanf(line, "ROUND %d %d", &writes, &wrong); {
	case err == nil:
		if c.rounds++; c.rounds > 1 {
			c.longest = max(c.longest, time.Since(c.last))
		}
		c.writes, c.wrong, c.last = max(c.writes, writes), max(c.wrong, wrong), time.Now()
	case strings.HasPrefix(line, "FAIL"), strings.HasPrefix(line, "WRONG"), strings.Contains(line, "Kernel panic"):
		c.t.Error(line)
	default:
		c.t.Log("  |", line)
	}
}

// awaitRounds waits until the guest has verified all its blocks again, and resets the longest pause.
func (c *console) awaitRounds() (p progress) {
	c.t.Helper()
	want := -1
	await(c.t, "the guest", func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		if p = c.progress; want < 0 {
			want = p.rounds + 5
		}
		if p.rounds >= want {
			c.longest = 0
		}
		return p.rounds >= want
	})
	return p
}

// qemu is one QEMU process and its QMP connection.
type qemu struct {
	t       *testing.T
	conn    net.Conn
	answers *json.Decoder
	stop    func()
}

// startQEMU uses the kernel and initramfs in dir, and the disk options of KubeVirt.
func startQEMU(c *console, dir, device string, more ...string) *qemu {
	t, socket := c.t, filepath.Join(dir, filepath.Base(device)+".qmp")
	t.Helper()
	must(t, os.RemoveAll(socket))
	cmd := exec.Command("qemu-system-x86_64", append([]string{
		"-M", "q35", "-accel", "tcg", "-m", "192", "-nodefaults", "-no-user-config", "-display", "none", "-serial", "stdio", "-no-reboot",
		"-kernel", filepath.Join(dir, "kernel"), "-initrd", filepath.Join(dir, "initramfs"),
		"-append", "console=ttyS0 quiet panic=-1 mitigations=off nokaslr no_timer_check",
		"-drive", "file=" + device + ",if=virtio,format=raw,cache=none,aio=native,werror=report,rerror=report",
		"-qmp", "unix:" + socket + ",server=on,wait=off",
	}, more...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	var reading sync.WaitGroup
	reading.Go(func() { // ends with the process
		for lines := bufio.NewScanner(out); lines.Scan(); {
			c.takeLine(strings.TrimSpace(lines.Text()))
		}
	})
	q := &qemu{t: t}
	q.stop = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		reading.Wait()
		_ = cmd.Wait()
		if q.conn != nil {
			_ = q.conn.Close()
		}
	})
	t.Cleanup(q.stop)
	await(t, "QMP", func() bool {
		q.conn, err = net.Dial("unix", socket)
		return err == nil
	})
	q.answers = json.NewDecoder(q.conn)
	q.call("qmp_capabilities", nil)
	return q
}

type arguments map[string]any

// answer has the fields of query-migrate.
type answer struct {
	Status   string `json:"status"`
	Downtime int    `json:"downtime"` // in milliseconds
	Error    string `json:"error-desc"`
}

func (q *qemu) call(command string, args arguments) answer {
	q.t.Helper()
	request := arguments{"execute": command}
	if args != nil {
		request["arguments"] = args
	}
	must(q.t, q.conn.SetDeadline(time.Now().Add(patience)))
	must(q.t, json.NewEncoder(q.conn).Encode(request))
	for { // skips the greeting and events
		var message struct {
			Return *answer
			Error  map[string]string
		}
		must(q.t, q.answers.Decode(&message))
		if message.Error != nil {
			q.t.Fatalf("%s: %v", command, message.Error)
		}
		if message.Return != nil {
			return *message.Return
		}
	}
}

func (q *qemu) awaitMigration(status string) (a answer) {
	q.t.Helper()
	await(q.t, "a migration that is "+status, func() bool {
		if a = q.call("query-migrate", nil); a.Status == "failed" {
			q.t.Fatalf("the migration has failed: %s", a.Error)
		}
		return a.Status == status
	})
	return a
}
