package samba

import (
	"bufio"
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const program = "/usr/sbin/smbd"

// process is smbd with its children: one for each connection, and some helpers. nil is none.
type process struct {
	group int
	ended chan struct{}
	err   error // after ended
}

func (s *server) start(ctx context.Context) (*process, error) {
	if err := s.resetState(); err != nil {
		return nil, err
	}
	output, input, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer input.Close()
	level := "0"
	if s.Log.Enabled(ctx, slog.LevelDebug) {
		level = "2"
	}
	cmd := exec.Command(program, "--foreground", "--no-process-group", "--debug-stdout", "--debuglevel="+level, "--configfile="+s.path("smb.conf"))
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{"TMPDIR=" + s.RunDir}, input, input
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		return nil, errors.Join(err, output.Close())
	}
	s.Log.Info("started smbd", "pid", cmd.Process.Pid, "port", s.Port)
	p := &process{group: cmd.Process.Pid, ended: make(chan struct{})}
	go logLines(s.Log, output) // ends with the last process of smbd
	go func() {                // ends with smbd, at the latest in kill
		p.err = cmd.Wait()
		close(p.ended)
	}()
	return p, nil
}

func logLines(log *slog.Logger, output *os.File) {
	defer output.Close()
	for lines := bufio.NewReader(output); ; {
		line, _, err := lines.ReadLine() // a long one comes in parts
		if err != nil {
			return
		}
		if text := strings.TrimSpace(string(line)); text != "" {
			log.Info("smbd", "output", text)
		}
	}
}

// diesWithin waits for at most this time, or until ctx ends.
func (p *process) diesWithin(ctx context.Context, limit time.Duration) bool {
	var ended chan struct{}
	if p != nil {
		ended = p.ended
	}
	select {
	case <-ended:
		return true
	case <-ctx.Done():
	case <-time.After(limit):
	}
	return false
}

// kill returns when all processes are gone, and so their locks.
func (p *process) kill() {
	if p == nil {
		return
	}
	_ = unix.Kill(-p.group, unix.SIGKILL) // none may be left
	<-p.ended
	for {
		if _, err := unix.Wait4(-p.group, nil, 0, nil); err != nil && !errors.Is(err, unix.EINTR) {
			return
		}
	}
}
