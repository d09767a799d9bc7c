package targetd

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cask-storage/cask/internal/app/targetd/frontend"
	"github.com/cask-storage/cask/internal/app/targetd/limit"
	"github.com/cask-storage/cask/internal/sys/waittest"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/blocktest"
	"github.com/cask-storage/cask/pkg/iscsi/initiator"
	"github.com/cask-storage/cask/pkg/nvme"
	"github.com/cask-storage/cask/pkg/nvme/host"
	"github.com/cask-storage/cask/pkg/scsi"
	"github.com/cask-storage/cask/pkg/target"
	"github.com/cask-storage/cask/pkg/volume"
)

// These tests use rates far below the least that users can set. So a request that waits does so
// until block.MaxDelay, and one that has not was released by the event under test.
var standstill = block.Limits{WriteBPS: 1}

var errFencedHost = errors.New("fenced")

// changingCluster has settings that change, and can fence its hosts.
type changingCluster struct {
	forgetfulCluster
	fenced, confirmed atomic.Bool

	mu       sync.Mutex
	settings target.Settings // the methods of forgetfulCluster copy its own without the lock
	changed  chan struct{}
}

func (c *changingCluster) Admit(context.Context, string) error {
	if c.fenced.Load() {
		return errFencedHost
	}
	return nil
}

func (c *changingCluster) Changed() <-chan struct{} {
	_, changed, _ := c.Settings()
	return changed
}

func (c *changingCluster) Settings() (target.Settings, <-chan struct{}, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.settings, c.changed, nil
}

func (c *changingCluster) Settle(ctx context.Context, recheck func(context.Context) error) error {
	fenced := c.fenced.Load()
	err := recheck(ctx)
	c.confirmed.Store(fenced && err == nil)
	return err
}

func (c *changingCluster) change(edit func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	edit()
	close(c.changed)
	c.changed = make(chan struct{})
}

// limited is a target at a standstill, with a host.
type limited struct {
	restartable
	t       *testing.T
	cluster *changingCluster
	process process
	stop    func()
	device  block.Device
	results chan error
	cut     atomic.Bool // the host cannot connect again
	conns   chan io.Closer
}

func startLimited(t *testing.T, protocol frontend.Protocol) *limited {
	o := newTarget(t, protocol)
	o.Settings.Limits = standstill
	c := &changingCluster{forgetfulCluster: forgetfulCluster{content: make(chan target.Snapshotter, 1)}, settings: o.Settings, changed: make(chan struct{})}
	o.Cluster, o.Refused = c, errFencedHost
	listener := listenLocal(t)
	o.Listen = listener.Addr().String()
	ctx, cancel := context.WithCancel(context.Background())
	l := &limited{restartable: o, t: t, cluster: c, process: o.newProcess(ctx, "test"), results: make(chan error, 128), conns: make(chan io.Closer, 1024)}
	done := make(chan error, 1)
	go func() { done <- l.process.serve(ctx, listener) }() // owner: the test, by stop
	l.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(l.stop)
	waittest.NoError(t, func() (err error) { l.device, err = l.attach(); return err })
	t.Cleanup(func() { l.device.Close() })
	if err := blocktest.Write(l.device, 0, make([]byte, 512)); err != nil { // puts the bucket into debt
		t.Fatal(err)
	}
	return l
}

func (l *limited) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if l.cut.Load() {
		return nil, net.ErrClosed
	}
	c, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err == nil {
		l.conns <- c
	}
	return c, err
}

func (l *limited) attach() (block.Device, error) {
	if l.Frontend == frontend.ISCSI {
		return initiator.Attach(l.t.Context(), initiator.Config{Addr: l.Listen, Target: volume.NodeName(l.Volume), Initiator: "iqn.2026-01.storage.cask:busy",
			Silence: waittest.Patience, Dial: l.dial, Log: l.Log})
	}
	return host.Attach(l.t.Context(), host.Config{Addr: l.Listen, SubsystemNQN: volume.SubsystemNQN(l.Volume), HostNQN: volume.HostNQN("n", "busy"),
		HostID: nvme.UUID{9}, KATO: waittest.Patience, Dial: l.dial, Log: l.Log})
}

// metric returns the sum of the series of one of the limiter's metrics.
func (l *limited) metric(name string) (sum int) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(l.process.limiter.Collector("vol"))
	families, err := registry.Gather()
	if err != nil {
		l.t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() == "cask_volume_limit_"+name {
				sum += int(m.GetGauge().GetValue() + m.GetCounter().GetValue())
			}
		}
	}
	return sum
}

func (l *limited) submitWrites(n, size int) {
	for i := range n {
		l.device.Submit(&block.Request{Op: block.OpWrite, Extent: block.Extent{Off: uint64(i * size % testSize), Len: uint64(size)},
			Bufs: [][]byte{bytes.Repeat([]byte{1}, size)}, Done: func(_ *block.Request, err error) { l.results <- err }})
	}
}

const queuedWrites = 16

// queueWrites returns when writes of ones wait at the limit.
func (l *limited) queueWrites() {
	l.submitWrites(queuedWrites, 512)
	waittest.For(l.t, "the writes wait", func() bool { return l.metric("queued_requests") == queuedWrites })
}

func (l *limited) awaitWrites(n int) {
	l.t.Helper()
	for range n {
		if err := <-l.results; err != nil {
			l.t.Fatal(err)
		}
	}
}

// checkContent reads the sectors of queueWrites, past the frontend.
func checkContent(t *testing.T, d block.Device, value byte) {
	t.Helper()
	got := make([]byte, queuedWrites*512)
	if err := blocktest.Read(d, 0, got); err != nil || bytes.Count(got, []byte{value}) != len(got) {
		t.Errorf("%d of %d bytes are %d: %v", bytes.Count(got, []byte{value}), len(got), value, err)
	}
}

func (l *limited) checkNotWaitedOut() {
	l.t.Helper()
	if waited := l.process.limiter.TimeAtLimit(); waited >= block.MaxDelay-time.Second {
		l.t.Errorf("the writes have waited for %v", waited)
	}
}

func forEachFrontend(t *testing.T, test func(*testing.T, *limited)) {
	t.Parallel()
	for _, protocol := range []frontend.Protocol{frontend.NVMe, frontend.ISCSI} {
		t.Run(string(protocol), func(t *testing.T) {
			t.Parallel()
			test(t, startLimited(t, protocol))
		})
	}
}

func TestFencingDropsWritesThatWait(t *testing.T) {
	forEachFrontend(t, func(t *testing.T, l *limited) {
		l.queueWrites()
		l.cluster.change(func() { l.cluster.fenced.Store(true) })
		waittest.For(t, "the fence is confirmed", l.cluster.confirmed.Load)
		if n := l.metric("queued_requests"); n != 0 {
			t.Errorf("%d writes of the fenced host still wait", n)
		}
		checkContent(t, l.process.content.Device(0), 0)
	})
}

func TestLostHostLeavesNoWritesThatWait(t *testing.T) {
	forEachFrontend(t, func(t *testing.T, l *limited) {
		l.queueWrites()
		l.cut.Store(true)
		for len(l.conns) > 0 {
			(<-l.conns).Close()
		}
		waittest.For(t, "the queue is empty", func() bool { return l.metric("queued_requests") == 0 })
		checkContent(t, l.process.content.Device(0), 0)
	})
}

// The host sees no error: it repeats its writes at the next target.
func TestHandoverDoesNotWaitForTheLimit(t *testing.T) {
	forEachFrontend(t, func(t *testing.T, l *limited) {
		l.queueWrites()
		l.stop()
		l.checkNotWaitedOut()
		next := l.restartable
		next.Cluster, next.Settings.Limits = nil, block.Limits{}
		defer next.start(t)()
		l.awaitWrites(queuedWrites)
		checkContent(t, l.device, 1)
	})
}

func TestLimitIsRemovedOnline(t *testing.T) {
	forEachFrontend(t, func(t *testing.T, l *limited) {
		l.queueWrites()
		if err := blocktest.Flush(l.device); err != nil {
			t.Fatal(err)
		}
		if _, err := l.process.content.TakeSnapshot(t.Context(), "one"); err != nil {
			t.Fatal(err)
		}
		checkContent(t, l.device, 0)
		l.cluster.change(func() { l.cluster.settings.Limits = block.Limits{} })
		l.awaitWrites(queuedWrites)
		l.checkNotWaitedOut()
		checkContent(t, l.device, 1)
	})
}

// The writes have passed the check of reservations, so they are executed before the change.
func TestReservationDoesNotWaitForTheLimit(t *testing.T) {
	forEachFrontend(t, func(t *testing.T, l *limited) {
		l.queueWrites()
		if l.Frontend == frontend.ISCSI {
			if st := prout(t, l.login(t, "other"), scsi.PRRegister, scsi.ReserveOutList{ActionKey: 1}); st != scsi.Good {
				t.Fatal(st)
			}
		} else if st := l.host(t, nvme.UUID{2}).reserve(nvme.OpReservationRegister, nvme.ReservationParams{}, nvme.ReservationKeys{Other: 1}); !st.OK() {
			t.Fatal(st)
		}
		checkContent(t, l.process.content.Device(0), 1)
		l.checkNotWaitedOut()
		l.awaitWrites(queuedWrites)
		l.queueWrites() // the limit applies again
		if !waittest.Throughout(100*time.Millisecond, func() bool { return len(l.results) == 0 }) {
			t.Error("writes still pass the limit")
		}
	})
}

// The compare sees the write that came before it, although that write waits and reads do not.
func TestCompareAndWriteFollowsWritesThatWait(t *testing.T) {
	l := startLimited(t, frontend.ISCSI)
	other := l.login(t, "other")
	l.queueWrites()
	defer time.AfterFunc(200*time.Millisecond, func() { l.process.limiter.Set(block.Limits{}) }).Stop()
	onesToTwos := append(bytes.Repeat([]byte{1}, 512), bytes.Repeat([]byte{2}, 512)...)
	if st := command(t, other, cdb(scsi.CompareAndWrite, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1), onesToTwos); st != scsi.Good {
		t.Fatal(st)
	}
	l.awaitWrites(queuedWrites)
	got := make([]byte, 512)
	if err := blocktest.Read(l.device, 0, got); err != nil || got[0] != 2 {
		t.Errorf("the block has %d: %v", got[0], err)
	}
}

// A frontend has memory for 8 of these writes. The others wait there, where the limiter does not
// see them. If each got block.MaxDelay of its own, the last would take four times as long.
func TestCommandsThatWaitForMemoryEndInTime(t *testing.T) {
	if testing.Short() {
		t.Skip("long test: it waits for block.MaxDelay")
	}
	forEachFrontend(t, func(t *testing.T, l *limited) {
		began := time.Now()
		l.submitWrites(32, 1<<20)
		l.awaitWrites(32)
		if took := time.Since(began); took < block.MaxDelay-time.Second || took >= 2*block.MaxDelay {
			t.Errorf("the writes took %v", took)
		}
	})
}

// fillMemory returns when writes have all memory of the host's connection, and more wait for it.
func (l *limited) fillMemory() {
	l.submitWrites(32, 1<<20)
	waittest.For(l.t, "the writes wait", func() bool { return l.metric("queued_requests") == 8 })
}

func TestReadsPassWritesThatWaitForMemory(t *testing.T) {
	forEachFrontend(t, func(t *testing.T, l *limited) {
		l.fillMemory()
		for _, size := range []int{4096, 1 << 20} {
			if err := blocktest.Read(l.device, 0, make([]byte, size)); err != nil {
				t.Fatal(err)
			}
		}
		l.checkNotWaitedOut()
	})
}

func TestWritesPassReadsThatWaitForMemory(t *testing.T) {
	forEachFrontend(t, func(t *testing.T, l *limited) {
		l.process.limiter.Set(block.Limits{ReadBPS: 1})
		for range 32 {
			l.device.Submit(&block.Request{Op: block.OpRead, Extent: block.Extent{Len: 1 << 20}, Bufs: [][]byte{make([]byte, 1<<20)}, Done: func(*block.Request, error) {}})
		}
		waittest.For(t, "the reads wait", func() bool { return l.metric("queued_requests") == 8 })
		l.submitWrites(4, 1<<20)
		l.awaitWrites(4)
		l.checkNotWaitedOut()
	})
}

// An initiator gives its session up when it cannot read the new size within seconds.
func TestHostAtItsLimitSeesGrowth(t *testing.T) {
	forEachFrontend(t, func(t *testing.T, l *limited) {
		l.fillMemory()
		conns := len(l.conns)
		l.cluster.change(func() { l.cluster.settings.Size = 2 * testSize })
		waittest.For(t, "the host sees the size", func() bool { // an iSCSI host is told with the answer to a command
			return blocktest.Flush(l.device) == nil && l.device.Geometry().Size == 2*testSize
		})
		if len(l.conns) != conns {
			t.Error("the host has connected again")
		}
	})
}

func TestCopyKeepsToTheLimit(t *testing.T) {
	first := newTarget(t, frontend.NVMe)
	listener := listenLocal(t)
	first.Snapshots = listener.Addr().String()
	listener.Close()
	source := first.serve(t)
	defer source.stop()
	want := bytes.Repeat([]byte{1}, 4<<20)
	for off := 0; off < len(want); off += 1 << 20 {
		if err := blocktest.Write(source.content.Device(0), uint64(off), want[:1<<20]); err != nil {
			t.Fatal(err)
		}
	}
	taken, err := source.content.TakeSnapshot(t.Context(), "one")
	if err != nil {
		t.Fatal(err)
	}
	second := newTarget(t, frontend.NVMe)
	second.Settings.Source = target.Source{Volume: first.Volume, Address: first.Snapshots, Seq: taken.Seq, Size: taken.Size}
	second.Settings.Size, second.Settings.Limits = taken.Size+second.Settings.Source.Head(), block.Limits{WriteBPS: 2 << 20}
	clone := second.serve(t)
	defer clone.stop()
	d, began := clone.content.Device(0), time.Now()
	if !clone.content.(*copied).copyAll(t.Context(), clone.process) || time.Since(began) < 1500*time.Millisecond {
		t.Errorf("4 MiB at 2 MiB/s took %v", time.Since(began))
	}
	holds(t, d, want)
}

func TestHandleLimits(t *testing.T) {
	p := process{Config: newTarget(t, frontend.NVMe).Config, limiter: limit.New(block.Limits{})}
	for _, c := range []struct {
		method, body string
		code         int
		want         string
	}{
		{http.MethodPut, `{"maxIops":500}`, http.StatusOK, `{"maxIops":500}`},
		{http.MethodPut, `{"maxIops":5}`, http.StatusBadRequest, "give 100 to"},
		{http.MethodPut, `{"maxWriteBps":5}`, http.StatusBadRequest, "give 10MB/s to 1TiB/s"},
		{http.MethodPut, `{"burstNanoseconds":-1}`, http.StatusBadRequest, "give 100ms to"},
		{http.MethodPut, `{"iops":500}`, http.StatusBadRequest, `such as {"maxIops"`},
		{http.MethodGet, "", http.StatusOK, `{"maxIops":500}`},
		{http.MethodPut, `{}`, http.StatusOK, `{}`},
	} {
		w := httptest.NewRecorder()
		p.handleLimits(w, httptest.NewRequest(c.method, "/limits", strings.NewReader(c.body)))
		if w.Code != c.code || !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%s %s: %d %s", c.method, c.body, w.Code, w.Body)
		}
	}
}
