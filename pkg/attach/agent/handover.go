//go:build linux

package agent

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Files of the run directory.
const (
	publicSocket = "agent.sock"
	socketPrefix = "agent-"
	lockFile     = "lock"
	claimFile    = "claim.lock"
)

const handoverPoll = 500 * time.Millisecond

// handoverTimeout bounds the wait for the operations of earlier agents. An attach takes a minute
// at most. Tests shorten it.
var handoverTimeout = 2 * time.Minute

// Identity tells the agents of a node apart. That of v0.1.0 and v0.2.0 is zero.
type Identity struct {
	// Pod is the name of the agent's pod. Without one, an agent does not start next to another.
	Pod string `json:"pod,omitempty"`
	// Generation orders the pods: an agent takes over from one with a lower number.
	Generation int64 `json:"generation,omitempty"`
}

// claimRunDir waits until this agent may serve, and returns the lock that says so. No agent
// has the public socket then.
func claimRunDir(ctx context.Context, o Options) (*os.File, error) {
	tick := time.NewTicker(handoverPoll)
	defer tick.Stop()
	for first := true; ; first = false {
		lock, err := tryClaim(ctx, o)
		if o.Identity.Pod == "" || !errors.Is(err, unix.EWOULDBLOCK) {
			return lock, err
		}
		if first {
			o.Log.Info("waiting: another agent has the run directory, and it is not older or does not answer yet", "dir", o.RunDir)
		}
		select {
		case <-tick.C:
		case <-o.StopWaiting:
			return nil, err
		case <-ctx.Done():
			return nil, err
		}
	}
}

func tryClaim(ctx context.Context, o Options) (*os.File, error) {
	claim, err := lockPath(filepath.Join(o.RunDir, claimFile)) // one successor at a time
	if err != nil {
		return nil, err
	}
	defer claim.Close()
	path, socket := filepath.Join(o.RunDir, lockFile), filepath.Join(o.RunDir, publicSocket)
	lock, err := lockPath(path)
	if errors.Is(err, unix.EWOULDBLOCK) && isOlder(ctx, socket, o.Identity) {
		o.Log.Info("taking over from the agent of an older pod; its attachments keep their processes")
		lock, err = replaceLock(path)
	}
	if err != nil {
		return nil, err
	}
	if err := os.Rename(socket, newSocketPath(o.RunDir)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, errors.Join(fmt.Errorf("move the socket of the last agent: %w", err), lock.Close())
	}
	return lock, nil
}

// isOlder reports whether the agent at a socket answers, and has a lower generation.
func isOlder(ctx context.Context, socket string, than Identity) bool {
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	other, err := NewClient(socket).Identify(ctx)
	return err == nil && other.Generation < than.Generation
}

// lockPath fails with EWOULDBLOCK while another agent has the lock.
func lockPath(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open the lock: %w", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("run directory %s belongs to another agent that still runs; stop it first: %w", filepath.Dir(path), err)
	}
	return f, nil
}

// replaceLock puts a new, locked file in the place of one that an earlier agent never unlocks.
func replaceLock(path string) (*os.File, error) {
	lock, err := lockPath(path + ".new")
	if err != nil {
		return nil, err
	}
	if err := os.Rename(lock.Name(), path); err != nil {
		return nil, errors.Join(fmt.Errorf("replace the lock: %w", err), lock.Close())
	}
	return lock, nil
}

func newSocketPath(dir string) string {
	return filepath.Join(dir, socketPrefix+rand.Text()[:8]+".sock")
}

// isReplaced reports whether a newer agent has taken over.
func (a *Agent) isReplaced() bool {
	mine, err := a.lock.Stat()
	return err != nil || !isAt(mine, filepath.Join(a.opt.RunDir, lockFile))
}

func isAt(file os.FileInfo, path string) bool {
	there, err := os.Stat(path)
	return err == nil && os.SameFile(file, there)
}

// publish makes the public socket a link to this agent's own, unless the agent was replaced.
func (a *Agent) publish(own string) error {
	mine, err := os.Stat(own)
	public := filepath.Join(a.opt.RunDir, publicSocket)
	if err != nil || isAt(mine, public) || a.isReplaced() {
		return err
	}
	if err := os.Remove(public); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return os.Link(own, public)
}

// keepPublished restores the public socket until ctx is done. An agent of v0.1.0 or v0.2.0
// removes that name when it ends, even if another agent has it by then.
func (a *Agent) keepPublished(ctx context.Context, own string) {
	tick := time.NewTicker(handoverPoll)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if err := a.publish(own); err != nil && ctx.Err() == nil {
			a.opt.Log.Error("cannot restore the agent's socket; no volume can be attached or detached", "err", err)
		}
	}
}

// predecessors are the agents that served before this one, and may still run in their pods.
type predecessors []*Client

// findPredecessors also removes the sockets of agents that have ended. When it returns, the
// others have accepted every connection that was made before.
func findPredecessors(ctx context.Context, dir string) (predecessors, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("read the run directory: %w", err)
	}
	var found predecessors
	for _, e := range entries {
		if e.Type() != os.ModeSocket || !strings.HasPrefix(e.Name(), socketPrefix) {
			continue
		}
		c := NewClient(filepath.Join(dir, e.Name()))
		if _, err := c.Identify(ctx); errors.Is(err, unix.ECONNREFUSED) {
			_ = os.Remove(c.socket) // or the next agent does
		} else {
			found = append(found, c)
		}
	}
	return found, nil
}

// detach passes a request to each agent that still runs.
func (p predecessors) detach(ctx context.Context, q DetachRequest) error {
	for _, c := range p {
		err := c.Detach(ctx, q)
		ended := errors.Is(err, ErrNoAgent) && ctx.Err() == nil
		if err != nil && !ended {
			return fmt.Errorf("volume %s: %w: the agent of an older attach pod is not done with it: %v", q.Volume, ErrBusy, err) //nolint:errorlint // the class is ErrBusy
		}
	}
	return nil
}

// await returns when no agent has an operation in progress for a volume. All releases take the
// volume's lock for a detach, and then ignore one that names another attachment.
func (p predecessors) await(ctx context.Context, volume string) error {
	return p.detach(ctx, DetachRequest{Volume: volume, HostNQN: "none"})
}
