//go:build linux

// Package ganesha runs NFS-Ganesha on the volume of a share.
//
//	what happens                 what Server.Run does
//	---------------------------  -------------------------------------------------------------
//	Ganesha ends                 starts the next generation. Clients reclaim in its grace period
//	it stops answering           kills it before the leases end, which it does not renew
//	another server has the lock  waits
//	the volume does not answer   waits, as the clients do
//	Ganesha starts slowly, or    kills it, because that period would end before the clients have
//	the volume stalls in a       reclaimed. The next one is twice as long, and so allows for more
//	grace period
//	the file system has failed   kills it, and returns ErrDiskFailed
//	the context ends             kills it. Clients commit for themselves, and an orderly stop
//	                             would delete the records that they need to reclaim
//
// # Concurrency
//
// Run calls Server.Changed from its own goroutine, and waits for the processes and goroutines that it starts.
package ganesha

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/share/gate"
)

var errGraceWasted = errors.New("a slow start or a stall of the volume has used too much of the grace period, which must begin again")

// ErrDiskFailed means that the file system has shut down, and must be mounted again.
var ErrDiskFailed = errors.New("the file system of the share has failed")

const (
	program       = "/usr/bin/ganesha.nfsd"
	graceOver     = "NFS Server Now NOT IN GRACE"
	retryInterval = time.Second
	startPoll     = 50 * time.Millisecond
	checkInterval = time.Second
	hangTimeout   = 7 * time.Second // nodes renew a lease of 10 s every 2 s
)

// A grace period ends early when all clients are back. It lasts in full if one is silent.
const (
	minGrace, maxGrace = 20 * time.Second, 160 * time.Second
	reclaimTime        = 15 * time.Second // the part of it that clients need
)

// Phase is what the server does.
type Phase struct {
	Generation uint32 // 0: it does not answer yet
	AfterGrace bool
}

// Server describes the NFS server of one share.
type Server struct {
	Volume  string
	Dir     string // with the layout's directories
	RunDir  string // writable, and not on the volume
	Port    int    // on loopback
	Plain   bool   // there may be clients that are not nodes
	Clients func() gate.Clients
	Changed func(Phase)
	Log     *slog.Logger
}

// Address is where the server listens.
func (s *Server) Address() string { return fmt.Sprintf("127.0.0.1:%d", s.Port) }

// Run keeps a server running until ctx ends.
func (s *Server) Run(ctx context.Context) error {
	for grace := minGrace; ; {
		began := time.Now()
		err := s.runOnce(ctx, grace)
		if grace = min(2*grace, maxGrace); !errors.Is(err, errGraceWasted) {
			grace = minGrace
		}
		s.Changed(Phase{})
		if ctx.Err() != nil {
			return nil //nolint:nilerr // a shutdown is no failure
		}
		if err := s.checkDisk(); err != nil {
			return err
		}
		s.Log.Error("the NFS server does not run; starting it", "err", err)
		select {
		case <-ctx.Done():
		case <-time.After(retryInterval - time.Since(began)):
		}
	}
}

// checkDisk asks only the kernel's memory.
func (s *Server) checkDisk() error {
	_, err := os.Stat(s.stateDir())
	if err == nil {
		err = unix.Access(s.stateDir(), unix.W_OK)
	}
	if errors.Is(err, unix.EIO) || errors.Is(err, unix.EROFS) {
		return fmt.Errorf("%w: %w", ErrDiskFailed, err)
	}
	return nil
}

func (s *Server) runOnce(ctx context.Context, grace time.Duration) error {
	lock, err := s.lockState()
	if err != nil {
		return err
	}
	defer lock.Close()
	s.releaseSpare()
	generation, err := nextGeneration(lock, time.Now())
	if err != nil {
		return fmt.Errorf("count this start: %w", err)
	}
	cmd, err := s.command(generation, grace)
	if err != nil {
		return err
	}
	cmd.ExtraFiles = []*os.File{lock} // the lock lasts as long as the last write of the process
	output, err := cmd.StdoutPipe()
	if cmd.Stderr = cmd.Stdout; err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	var guard sync.WaitGroup
	defer guard.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	inGrace, endGrace := context.WithCancel(ctx)
	defer endGrace()
	afterGrace := make(chan struct{})
	go func() { // ends with the process
		defer cancel(nil)
		s.relayLog(ctx, output, sync.OnceFunc(func() { endGrace(); close(afterGrace) }))
	}()
	slack := grace - reclaimTime
	rewrite := func() { _ = writeGeneration(lock, generation) }                                    // checkDisk notices a failure
	guard.Go(func() { watchForStall(inGrace, slack, rewrite, func() { cancel(errGraceWasted) }) }) // ends with inGrace
	err = s.watch(ctx, generation, slack, afterGrace)
	s.Changed(Phase{})
	_ = cmd.Process.Kill() // it may have ended
	return errors.Join(err, cmd.Wait())
}

// watchForStall repeats a write until ctx ends, and calls stalled while one takes longer than limit.
func watchForStall(ctx context.Context, limit time.Duration, write, stalled func()) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(checkInterval):
		}
		late := time.AfterFunc(limit, func() {
			if ctx.Err() == nil {
				stalled()
			}
		})
		write()
		late.Stop()
	}
}

func (s *Server) command(generation uint32, grace time.Duration) (*exec.Cmd, error) {
	if err := unix.Access("/tmp", unix.W_OK); err != nil { // Ganesha tries a lock there
		return nil, fmt.Errorf("without a writable /tmp, Ganesha would keep its locks from Samba: %w", err)
	}
	blkid, err := s.pinFileSystemID()
	config := filepath.Join(s.RunDir, "ganesha.conf")
	if err := errors.Join(err, s.keepUnreclaimed(), s.forgetOthers(s.Clients()), os.WriteFile(config, []byte(s.configure(generation, grace)), 0o600)); err != nil {
		return nil, err
	}
	cmd := exec.Command(program, "-F", "-x", "-f", config, "-L", "STDOUT", "-p", filepath.Join(s.RunDir, "ganesha.pid"))
	cmd.Env = []string{blkid, "MALLOC_ARENA_MAX=2"}
	return cmd, nil
}

func (s *Server) relayLog(ctx context.Context, output io.Reader, graceEnded func()) {
	for r := bufio.NewReader(output); ; {
		line, _, err := r.ReadLine()
		if err != nil {
			return
		}
		text := strings.Trim(string(line), ": ")
		if strings.Contains(text, graceOver) {
			graceEnded()
		}
		s.Log.Log(ctx, levelOf(text), "ganesha", "message", text)
	}
}

// levelOf hides what Ganesha says at each start, also about D-Bus and rpcbind, which it does not need.
func levelOf(line string) slog.Level {
	has := func(parts ...string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(line, part) })
	}
	switch {
	case has(":FATAL :"):
		return slog.LevelError
	case has(":DBUS :", "__Register_program", "_time_validity", "domainname", "PR_SET_IO_FLUSHER", "RADOS"):
		return slog.LevelDebug
	case has(":MAJ :", ":CRIT :", ":WARN :"):
		return slog.LevelWarn
	case has("GRACE"):
		return slog.LevelInfo
	}
	return slog.LevelDebug
}

// watch reports the phases of a process, and returns when that must end or has ended.
func (s *Server) watch(ctx context.Context, generation uint32, maxStart time.Duration, afterGrace <-chan struct{}) error {
	var phase Phase
	for answered, wait := time.Now(), startPoll; ; {
		select {
		case <-ctx.Done():
			if cause := context.Cause(ctx); errors.Is(cause, errGraceWasted) {
				return cause
			}
			return nil
		case <-afterGrace:
			afterGrace, phase.AfterGrace = nil, true
			s.reserveSpare()
			if phase.Generation != 0 {
				s.Changed(phase)
			}
		case <-time.After(wait):
		}
		if err := s.checkDisk(); err != nil {
			return err
		}
		switch err, starting := s.ping(ctx), phase.Generation == 0; {
		case starting && time.Since(answered) > maxStart:
			return errGraceWasted
		case err == nil:
			if answered, wait = time.Now(), checkInterval; starting {
				phase.Generation = generation
				s.Changed(phase)
			}
		case !starting && time.Since(answered) > hangTimeout:
			return fmt.Errorf("no answer for %v: %w", hangTimeout, err)
		}
	}
}

// ping calls the procedure NULL.
func (s *Server) ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, hangTimeout-checkInterval)
	defer cancel()
	c, err := new(net.Dialer).DialContext(ctx, "tcp", s.Address())
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	if err := binary.Write(c, binary.BigEndian, []uint32{1<<31 | 40, 1, 0, 2, 100003, 4, 0, 0, 0, 0, 0}); err != nil {
		return err
	}
	_, err = io.ReadFull(c, make([]byte, 28))
	return err
}
