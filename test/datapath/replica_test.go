//go:build caskzfs

package datapath

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/rpc"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/cask-storage/cask/pkg/replica"
)

// loopback is this process's own address. A target keeps dialing a replica that has stopped,
// and must not reach another test that has got the same port.
var loopback = fmt.Sprintf("127.%d.%d.%d", 64+os.Getpid()>>16, os.Getpid()>>8&255, os.Getpid()&255)

// replicaProcess is a replica with its disk, running or not.
type replicaProcess struct {
	*run
	config  childConfig
	bit     replicaSet
	address string
	cmd     *exec.Cmd // nil: not running
	client  *rpc.Client
	exited  chan error
	crashed bool // its last process was killed
}

// replicaSet has a bit for each replica of a volume.
type replicaSet uint

func (p *replicaProcess) String() string { return p.config.Volume + "/" + p.config.Replica }

func (p *replicaProcess) isRunning() bool { return p.cmd != nil }

func (p *replicaProcess) extentPath() string {
	return filepath.Join(p.config.Dir, "extents", replica.ExtentName(p.config.Identity)+".img")
}

// launch starts the process, and does not wait for it.
func (p *replicaProcess) launch() {
	config, err := json.Marshal(p.config)
	p.must(errors.Join(err, os.MkdirAll(p.config.Dir, 0o700)))
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	p.must(err)
	ours, theirs := os.NewFile(uintptr(pair[0]), "replica"), os.NewFile(uintptr(pair[1]), "test")
	conn, err := net.FileConn(ours)
	p.must(err)
	cmd, exited := exec.Command("/proc/self/exe"), make(chan error, 1)
	cmd.Env = append(os.Environ(), childEnv+"="+string(config))
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = p.log, p.log, []*os.File{theirs}
	p.must(errors.Join(cmd.Start(), ours.Close(), theirs.Close()))
	go func() { exited <- cmd.Wait() }()
	p.cmd, p.client, p.exited = cmd, rpc.NewClient(conn), exited
}

// call calls a method of the replica's Inspector.
func (p *replicaProcess) call(method string, in, out any) {
	p.t.Helper()
	select {
	case c := <-p.client.Go("Inspector."+method, in, out, nil).Done:
		if c.Error != nil {
			p.fail("replica %v: %s(%+v): %v", p, method, in, c.Error)
		}
	case <-time.After(*patience):
		p.fail("replica %v: %s(%+v) hangs", p, method, in)
	}
}

func (p *replicaProcess) readState() (s State) {
	p.call("State", 0, &s)
	return s
}

// awaitExit waits for the end of a process that has got sig.
func (p *replicaProcess) awaitExit(sig syscall.Signal) {
	select {
	case err := <-p.exited:
		how := p.cmd.ProcessState.Sys().(syscall.WaitStatus)
		p.cmd, p.crashed = nil, sig == syscall.SIGKILL
		_ = p.client.Close() // the other end is gone
		if err != nil && (sig != syscall.SIGKILL || how.Signal() != sig) {
			p.fail("replica %v has ended with: %v", p, err)
		}
	case <-time.After(*patience):
		p.fail("replica %v does not end", p)
	}
}

func (p *replicaProcess) checkAlive() {
	if p.isRunning() && len(p.exited) > 0 {
		p.cmd = nil
		p.fail("replica %v has ended by itself: %v", p, <-p.exited)
	}
}

// cleanUp ends a process that a failed test has left.
func (p *replicaProcess) cleanUp() {
	if p.isRunning() {
		_ = p.cmd.Process.Kill() // it may have ended
		<-p.exited
		_ = p.client.Close()
	}
}
