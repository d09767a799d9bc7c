package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/cask-storage/cask/pkg/iscsi/initiator"
	"github.com/cask-storage/cask/pkg/scsi"
)

const longhornName = "longhorn"

// longhorn is a volume of Longhorn's engine with its defaults, behind its tgtd.
type longhorn struct {
	served
	all    []*exec.Cmd
	socket string
}

// newLonghorn returns something to close, also with an error.
func newLonghorn(ctx context.Context, replicas int, o options) (*longhorn, error) {
	name, size := fmt.Sprintf("bench%d-%d", os.Getpid(), replicas), fmt.Sprint(o.span)
	l := &longhorn{served: served{system: longhornName, replicas: replicas, frontend: overISCSI, o: o}, socket: "/var/run/longhorn-" + name + ".sock"}
	at := func(host, port int) string { return fmt.Sprintf("127.77.%d.%d:%d", replicas, host, port) }
	engine := func(role, what, listen string) []string {
		return []string{"longhorn", "--volume-name", name, role, what, "--listen", listen, "--size", size, "--disableRevCounter"}
	}
	controller := append(engine("controller", name, at(9, 9501)), "--frontend", "socket", "--current-size", size)
	for i := 1; i <= replicas; i++ {
		if err := l.start(ctx, at(i, 10002), engine("replica", filepath.Join(o.dir, fmt.Sprint(name, "-", i)), at(i, 10000))...); err != nil {
			return l, err
		}
		controller = append(controller, "--replica", "tcp://"+at(i, 10000))
	}
	portal, control := at(9, 3261), fmt.Sprint(os.Getpid()%30000+replicas)
	err := errors.Join(l.start(ctx, at(9, 9501), controller...), l.start(ctx, portal, "lh-tgtd", "-f", "-C", control, "--iscsi", "portal="+portal))
	if err == nil {
		err = configure(ctx, filepath.Join(o.longhorn, "lh-tgtadm"), control, "--bstype", "longhorn", "-b", l.socket, "--bsopts", "size="+size)
	}
	l.servers = append(l.servers, children(l.servers)...)
	if err == nil {
		l.dev, err = initiator.Attach(ctx, initiator.Config{Addr: portal, Target: tgtdNode, Initiator: us, LUN: scsi.LUN(1)})
	}
	return l, err
}

// start runs a program, and waits until it listens.
func (l *longhorn) start(ctx context.Context, addr string, args ...string) error {
	cmd := exec.Command(filepath.Join(l.o.longhorn, args[0]), args[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // a replica starts another process
	if err := cmd.Start(); err != nil {
		return err
	}
	l.all, l.servers = append(l.all, cmd), slices.Insert(l.servers, 0, cmd.Process.Pid)
	again := time.Tick(100 * time.Millisecond)
	for range 200 {
		<-again
		if conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr); err == nil {
			return conn.Close()
		}
	}
	return fmt.Errorf("%s does not listen on %s", cmd, addr)
}

func (l *longhorn) close() error {
	if l.dev != nil {
		_ = l.dev.Close()
	}
	for _, cmd := range l.all {
		_, _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL), cmd.Wait()
	}
	return os.RemoveAll(l.socket)
}
