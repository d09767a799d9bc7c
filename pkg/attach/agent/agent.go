//go:build linux

package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/pkg/attach/internal/holders"
	"github.com/cask-storage/cask/pkg/attach/keylock"
	"github.com/cask-storage/cask/pkg/attach/loop"
	"github.com/cask-storage/cask/pkg/nvme/dhchap"
)

// Kernel is the kernel's own NVMe/TCP host.
type Kernel interface {
	// Usable is nil, or says why it is not.
	Usable() error
	// Connect returns the block device. ErrNoKernel: the kernel does not
	// take it after all.
	Connect(ctx context.Context, r Request) (device string, err error)
	// Disconnect of what is not connected is no error.
	Disconnect(ctx context.Context, s Spec, q DetachRequest) error
	// Lookup finds what is connected.
	Lookup(s Spec) (device string, link Link, found bool)
	// Lost reports whether a connection that is not live will never be again.
	Lost(ctx context.Context, s Spec) bool
}

// KernelAdopter is a Kernel that can complete the setup of a connection that an earlier release,
// or an agent that crashed, has made.
type KernelAdopter interface {
	// Adopt never ends the connection.
	Adopt(s Spec) error
}

// ErrNoKernel means that the kernel's NVMe/TCP host cannot or should not attach a volume.
var ErrNoKernel = errors.New("the kernel's NVMe/TCP host is not used")

// The choices of a path.
const (
	ChooseAuto   = "auto"   // the kernel's when it works, unless the volume has keys
	ChooseKernel = "kernel" // NVMe/TCP never in user space
	ChooseUser   = "user"   // always in user space
)

// Options are an Agent's.
type Options struct {
	RunDir string
	Choose string
	Kernel Kernel
	// Child makes the command of a child that will run RunChild on dir,
	// with Ready and Secrets as its descriptors ReadyFD and SecretsFD.
	Child func(dir string) *exec.Cmd
	Log   *slog.Logger
	// Identity lets the agent start next to those of other pods.
	Identity Identity
	// StopWaiting, when closed, makes New fail if it waits for another agent. It may be nil.
	StopWaiting <-chan struct{}
}

// The descriptors of ChildOptions.Ready and Secrets in a child.
const (
	ReadyFD   = 3
	SecretsFD = 4
)

const (
	stateTimeout  = 2 * time.Second // a child answers from memory
	detachTimeout = 30 * time.Second
	exitTimeout   = 10 * time.Second
)

// Agent attaches volumes.
type Agent struct {
	opt    Options
	boot   string
	lock   *os.File
	ctx    context.Context // ends the watchers
	cancel context.CancelFunc
	wg     sync.WaitGroup // one for each watcher

	volumes keylock.Set
	earlier predecessors

	mu       sync.Mutex
	attached map[string]*attachment // by volume; guarded by mu
	adding   int                    // attachments in progress; guarded by mu
	draining bool                   // guarded by mu
}

// attachment is one that this agent knows.
type attachment struct {
	rec  record
	dir  string
	cmd  *exec.Cmd // nil when adopted, or the kernel's
	gone chan struct{}
}

func (t *attachment) child() caller { return newCaller(filepath.Join(t.dir, "sock")) }

// New takes the run directory over: adopts what still runs, cleans up the rest.
// ctx ends the agent's watchers, as Close does.
func New(ctx context.Context, o Options) (*Agent, error) {
	boot, err := bootID()
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(o.RunDir, 0o700); err != nil {
		return nil, fmt.Errorf("create the run directory: %w", err)
	}
	lock, err := claimRunDir(ctx, o)
	if err != nil {
		return nil, err
	}
	a := &Agent{opt: o, boot: boot, lock: lock, attached: map[string]*attachment{}}
	a.ctx, a.cancel = context.WithCancel(ctx)
	if err := a.takeOver(); err != nil {
		return nil, errors.Join(err, a.Close())
	}
	return a, nil
}

// Close stops watching. Attachments stay.
func (a *Agent) Close() error {
	a.cancel()
	a.wg.Wait()
	return a.lock.Close()
}

// Serve answers on the run directory's socket until ctx is done.
func (a *Agent) Serve(ctx context.Context) error {
	own := newSocketPath(a.opt.RunDir)
	l, err := listen(own)
	if err != nil {
		return err
	}
	if err := a.publish(own); err != nil {
		return errors.Join(fmt.Errorf("publish the socket: %w", err), l.Close())
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { a.keepPublished(ctx, own) }) // ends with ctx
	return serveHTTP(ctx, l, a.routes())
}

func (a *Agent) routes() http.Handler {
	m := http.NewServeMux()
	m.HandleFunc("POST /v1/attach", func(w http.ResponseWriter, r *http.Request) {
		var q Request
		var i Info
		err := decode(r, &q)
		if err == nil {
			i, err = a.Attach(r.Context(), q)
		}
		answer(w, i, err)
	})
	m.HandleFunc("POST /v1/detach", func(w http.ResponseWriter, r *http.Request) {
		var q DetachRequest
		err := decode(r, &q)
		if err == nil {
			err = a.Detach(r.Context(), q)
		}
		answer(w, struct{}{}, err)
	})
	m.HandleFunc("GET /v1/attachments", func(w http.ResponseWriter, r *http.Request) {
		answer(w, a.List(r.Context()), nil)
	})
	m.HandleFunc("GET /v1/identity", func(w http.ResponseWriter, _ *http.Request) { answer(w, a.identity(), nil) })
	return m
}

// identity has no generation once the agent is ending, so that any other pod can take over.
func (a *Agent) identity() Identity {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.draining {
		return Identity{Pod: a.opt.Identity.Pod}
	}
	return a.opt.Identity
}

// Attach gives a volume a device. The same again returns the same; another
// attachment of the volume replaces one that is not in use.
func (a *Agent) Attach(ctx context.Context, r Request) (Info, error) {
	if err := r.Validate(); err != nil {
		return Info{}, err
	}
	s := r.Spec
	unlock, err := a.volumes.Lock(ctx, s.Volume)
	if err != nil {
		return Info{}, fmt.Errorf("volume %s: %w: another operation is in progress: %w", s.Volume, ErrBusy, err)
	}
	defer unlock()
	if a.isReplaced() {
		return Info{}, fmt.Errorf("volume %s: %w: a newer attach agent has just taken over; try again", s.Volume, ErrBusy)
	}
	if err := a.adoptLate(ctx, s.Volume); err != nil {
		return Info{}, err
	}
	if t := a.get(s.Volume); t != nil {
		i, err := a.info(ctx, t)
		if t.rec.Spec.IsSameAttachment(s) && !i.Link.Lost {
			return i, err
		}
		a.opt.Log.Info("replacing an older attachment", "volume", s.Volume, "old", t.rec.Spec.HostNQN, "new", s.HostNQN, "lost", i.Link.Lost)
		if err := a.remove(ctx, t, DetachRequest{Volume: s.Volume, Force: i.Link.Lost}); err != nil {
			return Info{}, fmt.Errorf("volume %s is still attached as %s: %w", s.Volume, t.rec.Spec.HostNQN, err)
		}
	}
	done, err := a.reserve(s.Volume)
	if err != nil {
		return Info{}, err
	}
	defer done()
	// An earlier agent that still remembers the volume would later clean up its directory.
	if err := a.earlier.detach(ctx, DetachRequest{Volume: s.Volume}); err != nil {
		return Info{}, err
	}
	t, err := a.add(ctx, r)
	if err != nil {
		return Info{}, err
	}
	return a.info(ctx, t)
}

// add attaches by the path that fits.
func (a *Agent) add(ctx context.Context, r Request) (*attachment, error) {
	s := r.Spec
	t := &attachment{dir: filepath.Join(a.opt.RunDir, dirName(s.Volume)), gone: make(chan struct{})}
	t.rec = record{Version: stateVersion, BootID: a.boot, Spec: s}
	if err := os.MkdirAll(t.dir, 0o700); err != nil {
		return nil, fmt.Errorf("volume %s: %w", s.Volume, err)
	}
	add := a.addDevice
	if s.Frontend == FrontendNFS {
		add = a.addShare
	}
	if err := add(ctx, t, r); err != nil {
		return nil, errors.Join(err, a.clean(t.dir, t.rec))
	}
	a.opt.Log.Info("volume attached", "volume", s.Volume, "path", t.rec.Path, "why", t.rec.Why)
	a.remember(t)
	return t, nil
}

func (a *Agent) addDevice(ctx context.Context, t *attachment, r Request) error {
	err := a.addKernel(ctx, t, r)
	if !errors.Is(err, ErrNoKernel) {
		return err
	}
	if a.opt.Choose == ChooseKernel && r.Frontend != FrontendISCSI {
		return fmt.Errorf("%w; with the chart value attach.path=auto, the volume would attach in user space", err)
	}
	t.rec.Path, t.rec.Why, t.rec.Pod = PathUser, err.Error(), a.opt.Identity.Pod
	if r.TLS {
		t.rec.Why += "; encrypted with TLS"
	}
	return a.addChild(ctx, t, r.Secrets)
}

// addShare records the path that the child is to try first.
func (a *Agent) addShare(ctx context.Context, t *attachment, r Request) error {
	if t.rec.Path, t.rec.Pod = PathKernelNFS, a.opt.Identity.Pod; a.opt.Choose == ChooseUser {
		t.rec.Path = PathUserNFS
	}
	return a.addChild(ctx, t, r.Secrets)
}

func (a *Agent) remember(t *attachment) {
	a.mu.Lock()
	a.attached[t.rec.Spec.Volume] = t
	a.mu.Unlock()
	if t.rec.Path != PathKernel {
		a.wg.Add(1)
		go a.watch(t) // ends with the child or with a.ctx; Close waits
	}
	if t.rec.Path == PathUserNFS {
		a.wg.Go(func() { a.freeStuckChild(t) }) // likewise
	}
}

func (a *Agent) addKernel(ctx context.Context, t *attachment, r Request) error {
	if t.rec.Spec.Frontend == FrontendISCSI {
		return fmt.Errorf("%w: the volume's frontend is iscsi, whose kernel initiator needs iscsid on the node", ErrNoKernel)
	}
	if a.opt.Choose == ChooseUser {
		return fmt.Errorf("%w: user space was asked for", ErrNoKernel)
	}
	if err := a.opt.Kernel.Usable(); err != nil {
		return fmt.Errorf("%w: %w", ErrNoKernel, err)
	}
	if r.Secrets != (dhchap.Secrets{}) && a.opt.Choose != ChooseKernel {
		return fmt.Errorf("%w: the kernel would show the volume's keys to other pods; the chart value attach.path=kernel accepts that", ErrNoKernel)
	}
	t.rec.Path, t.rec.Why = PathKernel, "/dev/nvme-fabrics takes NVMe/TCP"
	if r.TLS {
		t.rec.Why += "; not encrypted: the kernel cannot use Cask's TLS"
	}
	if err := t.rec.write(t.dir); err != nil {
		return err
	}
	dev, err := a.opt.Kernel.Connect(ctx, r)
	if err != nil {
		return err
	}
	t.rec.Device = dev
	return t.rec.write(t.dir)
}

// addChild starts a child and waits until it serves.
func (a *Agent) addChild(ctx context.Context, t *attachment, s dhchap.Secrets) error {
	if err := t.rec.write(t.dir); err != nil {
		return err
	}
	secrets, err := secretsPipe(s)
	if err != nil {
		return err
	}
	defer secrets.Close()
	ready, w, err := os.Pipe()
	if err != nil {
		return fmt.Errorf("create a pipe: %w", err)
	}
	defer ready.Close()
	cmd := a.opt.Child(t.dir)
	cmd.ExtraFiles = []*os.File{ReadyFD - 3: w, SecretsFD - 3: secrets}
	cmd.SysProcAttr = &unix.SysProcAttr{Setsid: true}
	err = cmd.Start()
	w.Close()
	if err != nil {
		return fmt.Errorf("start a child: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = ready.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	err = readStarted(ready)
	if err != nil {
		_ = cmd.Process.Kill() // it has ended already, or is to
		_ = cmd.Wait()
		if ctx.Err() != nil {
			err = fmt.Errorf("%w: %s did not answer in time: %w", ErrUnreachable, t.rec.Spec.Address, ctx.Err())
		}
		if rec, rerr := readRecord(t.dir); rerr == nil {
			t.rec = rec
		}
		return fmt.Errorf("attach volume %s: %w", t.rec.Spec.Volume, err)
	}
	t.cmd = cmd
	t.rec, err = readRecord(t.dir)
	return err
}

func readStarted(r io.Reader) error {
	raw, err := io.ReadAll(io.LimitReader(r, maxState))
	if err != nil {
		return fmt.Errorf("wait for the child: %w", err)
	}
	return parseStarted(raw)
}

// watch waits for the end of t's child and cleans up behind one that ended by
// itself.
func (a *Agent) watch(t *attachment) {
	defer a.wg.Done()
	err := t.child().wait(a.ctx, "/v1/watch")
	if a.ctx.Err() != nil {
		return
	}
	if t.cmd != nil {
		_ = t.cmd.Wait() // its socket is closed: it is gone, or about to
	}
	close(t.gone)
	unlock, lerr := a.volumes.Lock(a.ctx, t.rec.Spec.Volume)
	if lerr != nil {
		return
	}
	defer unlock()
	if a.get(t.rec.Spec.Volume) != t {
		return // detached as asked
	}
	a.opt.Log.Error("the process that served a volume ended by itself: I/O to it fails until it is attached again",
		"volume", t.rec.Spec.Volume, "device", t.rec.Device, "err", err)
	a.forget(t)
	if err := a.clean(t.dir, t.rec); err != nil {
		a.opt.Log.Error("clean up", "volume", t.rec.Spec.Volume, "err", err)
	}
}

// Detach takes a volume's device away; that it has none is no error. One in
// use is ErrBusy, unless forced.
func (a *Agent) Detach(ctx context.Context, q DetachRequest) error {
	unlock, err := a.volumes.Lock(ctx, q.Volume)
	if err != nil {
		return fmt.Errorf("volume %s: %w: another operation is in progress: %w", q.Volume, ErrBusy, err)
	}
	defer unlock()
	if err := a.adoptLate(ctx, q.Volume); err != nil {
		return err
	}
	t := a.get(q.Volume)
	if t == nil || q.HostNQN != "" && q.HostNQN != t.rec.Spec.HostNQN {
		return nil
	}
	return a.remove(ctx, t, q)
}

func (a *Agent) remove(ctx context.Context, t *attachment, q DetachRequest) error {
	ctx, cancel := context.WithTimeout(ctx, detachTimeout)
	defer cancel()
	if !q.Force && t.rec.Spec.Frontend != FrontendNFS {
		if err := a.removeHolders(ctx, t); err != nil {
			return err
		}
	}
	if t.rec.Path == PathKernel {
		if err := a.opt.Kernel.Disconnect(ctx, t.rec.Spec, q); err != nil {
			return err
		}
	} else if err := a.removeChild(ctx, t, q); err != nil {
		return err
	}
	a.forget(t)
	a.opt.Log.Info("volume detached", "volume", q.Volume)
	return a.clean(t.dir, t.rec)
}

// removeHolders acts only on a connected attachment. The device of another one may belong to
// a different disk by now, or its last close may wait for the target.
func (a *Agent) removeHolders(ctx context.Context, t *attachment) error {
	i := a.describe(ctx, t)
	if !i.Link.Connected || i.Device == "" {
		return nil
	}
	if err := holders.Remove(i.Device); err != nil {
		return fmt.Errorf("volume %s: %w: %w", i.Spec.Volume, ErrBusy, err)
	}
	return nil
}

func (a *Agent) removeChild(ctx context.Context, t *attachment, q DetachRequest) error {
	if t.rec.Pod != a.opt.Identity.Pod {
		// Only the agent in the child's pod can kill it. If that agent fails, the child is asked below.
		_ = a.earlier.detach(ctx, DetachRequest{Volume: q.Volume, HostNQN: t.rec.Spec.HostNQN, Force: q.Force})
	}
	err := t.child().call(ctx, "/v1/detach", q, nil)
	if err != nil && !errors.Is(err, ErrNoAgent) && !q.Force {
		return fmt.Errorf("detach volume %s: %w", q.Volume, err)
	}
	if q.Force {
		// Whatever it still waits for, its requests have failed by now.
		if err := t.rec.kill(); err != nil {
			return err
		}
	}
	exit := time.NewTimer(exitTimeout)
	defer exit.Stop()
	select {
	case <-t.gone:
		return nil
	case <-exit.C:
	case <-ctx.Done():
	}
	return fmt.Errorf("detach volume %s: %w: process %d still ends", q.Volume, ErrBusy, t.rec.PID)
}

// clean removes what a record says was made and is no longer served.
func (a *Agent) clean(dir string, r record) error {
	var err error
	if r.BootID == a.boot && r.Backing != nil {
		err = clearBacking(*r.Backing)
	}
	return errors.Join(err, os.RemoveAll(dir))
}

func clearBacking(b loop.Backing) error {
	path, found, err := loop.Find(b)
	if err != nil || !found {
		return err
	}
	err = loop.Clear(loop.ClearOptions{Path: path, Backing: b, Lazy: true})
	if errors.Is(err, loop.ErrOther) {
		return nil
	}
	return err
}

// List tells all attachments, ordered by volume.
func (a *Agent) List(ctx context.Context) []Info {
	a.mu.Lock()
	all := make([]*attachment, 0, len(a.attached))
	for _, t := range a.attached {
		all = append(all, t)
	}
	a.mu.Unlock()
	out := make([]Info, len(all))
	var wg sync.WaitGroup
	for n, t := range all {
		wg.Go(func() { out[n] = a.describe(ctx, t) })
	}
	wg.Wait()
	slices.SortFunc(out, func(x, y Info) int { return strings.Compare(x.Spec.Volume, y.Spec.Volume) })
	return out
}

// describe is info with a failure as the link's message.
func (a *Agent) describe(ctx context.Context, t *attachment) Info {
	i, err := a.info(ctx, t)
	if err != nil {
		i = Info{Spec: t.rec.Spec, Device: t.rec.Device, Path: t.rec.Path, Why: t.rec.Why, PID: t.rec.PID, Pod: t.rec.Pod}
		i.Link.Message = err.Error()
	}
	return i
}

func (a *Agent) info(ctx context.Context, t *attachment) (Info, error) {
	if t.rec.Path == PathKernel {
		dev, link, found := a.opt.Kernel.Lookup(t.rec.Spec)
		if !found {
			link = Link{}
			link.Message = fmt.Sprintf("the kernel's connection to %s is gone", t.rec.Spec.NQN)
		}
		if !link.Connected {
			ctx, cancel := context.WithTimeout(ctx, stateTimeout)
			defer cancel()
			link.Lost = a.opt.Kernel.Lost(ctx, t.rec.Spec)
		}
		return Info{Spec: t.rec.Spec, Device: dev, Path: t.rec.Path, Why: t.rec.Why, Link: link}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	var i Info
	err := t.child().call(ctx, "/v1/state", nil, &i)
	if err != nil {
		return Info{}, fmt.Errorf("volume %s: its process %d does not answer: %w", t.rec.Spec.Volume, t.rec.PID, err)
	}
	return i, nil
}

func (a *Agent) get(volume string) *attachment {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.attached[volume]
}

// reserve makes room for one more attachment, which Drain waits for until done is called.
func (a *Agent) reserve(volume string) (done func(), err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.draining {
		return nil, fmt.Errorf("volume %s: the attach agent is being ended: %w", volume, ErrBusy)
	}
	if n := len(a.attached); n >= maxVolumes {
		return nil, fmt.Errorf("volume %s: %d volumes are attached, which is the most: %w", volume, n, ErrBusy)
	}
	a.adding++
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.adding--
	}, nil
}

const drainPoll = 200 * time.Millisecond

// Drain attaches nothing any more and waits until no process of this pod serves a volume.
// It returns ctx's error when that takes longer.
func (a *Agent) Drain(ctx context.Context) error {
	tick := time.NewTicker(drainPoll)
	defer tick.Stop()
	for {
		a.windDownShares(ctx)
		n := a.drain()
		if n == 0 {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("%d volumes are still attached: %w", n, ctx.Err())
		}
	}
}

func (a *Agent) drain() (left int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.draining, left = true, a.adding
	for _, t := range a.attached {
		if t.rec.Path != PathKernel && t.rec.Pod == a.opt.Identity.Pod {
			left++
		}
	}
	return left
}

func (a *Agent) forget(t *attachment) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.attached[t.rec.Spec.Volume] == t {
		delete(a.attached, t.rec.Spec.Volume)
	}
}
