//go:build linux

// Package attachd runs the processes that give the pods of a node their block
// devices: a supervisor, the agent that it keeps running, and one process for each
// attachment, which outlives the agent. The program says how to start each of them.
package attachd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/share/mounter"
	"github.com/cask-storage/cask/internal/sys/gotune"
	"github.com/cask-storage/cask/pkg/attach"
	"github.com/cask-storage/cask/pkg/attach/agent"
	"github.com/cask-storage/cask/pkg/attach/fabrics"
	"github.com/cask-storage/cask/pkg/attach/initiator"
	"github.com/cask-storage/cask/pkg/nvme/dhchap"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

const (
	connectTimeout = 60 * time.Second
	restartBackoff = time.Second
)

// Supervise keeps the agent's process running until ctx ends. command starts it.
func Supervise(ctx context.Context, command func() *exec.Cmd, log *slog.Logger) error {
	if err := attach.ExemptFromOOMKills(); err != nil {
		log.Warn("an OOM kill can end all attachments of this node", "err", err)
	}
	return agent.Supervise(ctx, agent.SuperviseOptions{Backoff: restartBackoff, Log: log, Command: command})
}

// Agent is the agent's process.
type Agent struct {
	RunDir     string // for sockets and state
	Path       string // agent.ChooseAuto, ChooseKernel or ChooseUser
	Sysfs, Dev string // where these are mounted
	// DrainTimeout bounds how long the agent waits, when it is to end, for volumes to be
	// detached; 0: no limit.
	DrainTimeout time.Duration
	// Child makes the command of a process that runs Child on a directory.
	Child func(dir string) *exec.Cmd
	Log   *slog.Logger
	// Identity lets the agent take over from the one in an older pod.
	Identity agent.Identity
}

// Run serves until ctx ends and no volume is attached any more.
func (a Agent) Run(ctx context.Context) error {
	kernel := fabrics.Host{Dev: a.Dev, Sys: a.Sysfs, Resolve: initiator.Resolve}
	if err := kernel.Usable(); err != nil {
		a.Log.Info("volumes are attached in user space", "why", err)
	}
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	server, err := agent.New(life, agent.Options{RunDir: a.RunDir, Choose: a.Path, Kernel: kernel, Child: a.Child, Log: a.Log,
		Identity: a.Identity, StopWaiting: ctx.Done()})
	if err != nil {
		return err
	}
	go func() { // ends with ctx and the drain; Serve below waits for end
		defer end()
		<-ctx.Done()
		a.drain(life, server)
	}()
	return errors.Join(server.Serve(life), server.Close())
}

func (a Agent) drain(ctx context.Context, server *agent.Agent) {
	if a.DrainTimeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, a.DrainTimeout)
		defer cancel()
	}
	a.Log.Info("ending once no volume is attached")
	if err := server.Drain(ctx); err != nil {
		a.Log.Warn("ending with volumes attached", "err", err)
	}
}

// Child is the process of one attachment, which the agent starts.
type Child struct {
	Dir    string   // of the attachment
	Helper []string // command line of a process that runs attach.RunHelper
	Log    *slog.Logger
}

// Run serves the attachment until the agent asks it to end. It ignores signals: one to
// the process group must not take a mounted volume away.
func (c Child) Run(ctx context.Context) error {
	signal.Ignore(os.Interrupt, unix.SIGTERM, unix.SIGHUP, unix.SIGPIPE)
	if err := attach.PrepareProcess(); err != nil {
		c.Log.Warn("this process may be slow, or killed, when memory is short", "err", err)
	}
	go gotune.FitProcs(context.WithoutCancel(ctx), gotune.CPU) // ends with the process
	return agent.RunChild(context.WithoutCancel(ctx), agent.ChildOptions{
		Dir: c.Dir, Open: initiator.OpenerWithTLS(c.Log, dialTLS), Mount: mounter.Mounter{Log: c.Log}.Mount, Helper: c.Helper,
		Ready: os.NewFile(agent.ReadyFD, "ready"), Secrets: os.NewFile(agent.SecretsFD, "secrets"), ConnectTimeout: connectTimeout, Log: c.Log,
	})
}

func dialTLS(ctx context.Context, r agent.Request) (net.Conn, error) {
	nc, err := peer.Tunnel{Name: r.NQN, HostSecret: r.Secrets.Host, ControllerSecret: r.Secrets.Controller}.Dial(ctx, r.Address)
	if errors.Is(err, peer.ErrProof) { // the same keys would fail there
		err = fmt.Errorf("%w: TLS: %w", dhchap.ErrFailed, err)
	}
	return nc, err
}
