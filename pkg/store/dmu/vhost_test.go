//go:build caskzfs

package dmu_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/cask-storage/cask/internal/pool/blockdev/blockdevtest"
	"github.com/cask-storage/cask/internal/pool/qsd"
	"github.com/cask-storage/cask/internal/pool/spdk"
	"github.com/cask-storage/cask/internal/pool/spdk/spdktest"
	"github.com/cask-storage/cask/internal/sys/seedtest"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/ioc"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
	"github.com/cask-storage/cask/pkg/store/storetest"
	"github.com/cask-storage/cask/pkg/vhostuser"
)

var check = blockdevtest.Must

// backEnd has the extent "x" behind vhost-user.
type backEnd struct {
	ioc.Engine
	o    dmu.Options
	file string     // empty with SPDK
	pid  func() int // 0: there is no process now
	kill func()
}

var backEnds = []string{"qemu", "qemu-poll", "spdk-blk", "spdk-scsi-poll"}

func newBackEnd(t *testing.T, kind string, size uint64) *backEnd {
	b := &backEnd{o: extent(t, size)}
	from, poll := qsd.Source{Name: "x", Life: context.Background()}, strings.HasSuffix(kind, "poll")
	limits := ioc.Limits{OvercommitPercent: 1000}
	if strings.HasPrefix(kind, "spdk") {
		d, id := blockdevtest.On(t, blockdevtest.File(t, 4<<30)), uuid.NewString()
		d.Shell("losetup --direct-io=on $0")
		p := spdktest.Start(t, poll)
		target := &spdk.Target{Dir: p.Dir, SCSI: strings.Contains(kind, "scsi")}
		target.Poll.Store(poll)
		check(t, target.Make(t.Context(), d.Device(), id))
		s, err := target.Open(t.Context(), d.Device(), id)
		check(t, err)
		t.Cleanup(func() { s.Close() })
		s.SetLimits(limits)
		b.Engine, from.Engine, b.kill, b.pid = s, s, p.Restart, func() int { return p.Process.Pid }
	} else {
		dir := t.TempDir()
		files, err := ioc.OpenFile(t.Context(), ioc.FileConfig{Dir: dir, Pool: "p", Node: "n", FirstUse: true, Limits: limits})
		check(t, err)
		e := &qsd.Engine{PrivateEngine: files}
		e.Poll.Store(poll)
		t.Cleanup(func() { e.Close(); files.Close() })
		b.Engine, from.Engine, b.file, b.pid, b.kill = e, e, filepath.Join(dir, "extents", "x.img"), daemon, killDaemon
	}
	_, err := b.Create(t.Context(), "x", size+512*mib)
	check(t, err)
	b.o.VhostUser = from
	return b
}

// daemon finds the qemu-storage-daemon that this process has started.
func daemon() int {
	out, _ := exec.Command("pgrep", "-n", "-P", fmt.Sprint(os.Getpid()), "qemu-storage").Output()
	pid, _ := strconv.Atoi(strings.TrimSpace(string(out)))
	return pid
}

func killDaemon() {
	if pid := daemon(); pid != 0 {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
}

func eachBackEnd(t *testing.T, f func(t *testing.T, kind string)) {
	t.Parallel()
	for _, kind := range backEnds {
		t.Run(kind, func(t *testing.T) {
			if runInChild(t) {
				return
			}
			f(t, kind)
		})
	}
}

func TestVhostConformance(t *testing.T) {
	if runInChild(t) {
		return
	}
	runSuite := storetest.Run
	if testing.Short() { // the back end is below ZFS: it sees little difference between the other tests
		runSuite = storetest.RunRandom
	}
	var o dmu.Options
	runSuite(t, storetest.Factory{
		Exact: true, Rounds: 100,
		Create: func(t *testing.T) store.Store {
			o = newBackEnd(t, cmp.Or(os.Getenv("DMU_TEST_BACK_END"), "qemu"), storetest.Size).o
			return create(t, o)
		},
		Reopen: func(t *testing.T, s store.Store) store.Store {
			check(t, s.Close())
			return open(t, o)
		},
	})
}

// verifyingLoad writes, flushes and reads from the disk until ctx ends. It sends the time
// after each round.
func verifyingLoad(ctx context.Context, s *dmu.Store, model []byte, rng *rand.Rand, rounds chan<- time.Time) error {
	defer close(rounds)
	for seq := history.Seq(1); ctx.Err() == nil; seq++ {
		data := random(4096 << rng.Intn(9))
		off := rng.Intn((len(model)-len(data))/4096) * 4096
		copy(model[off:], data)
		err := errors.Join(s.Apply([]store.Op{writeOp(seq, uint64(off), data)}), s.Flush())
		if seq%8 == 0 {
			err = errors.Join(err, s.Uncache())
		}
		got, at := make([]byte, mib/4), rng.Intn(len(model)/mib*4)*mib/4
		if err = errors.Join(err, s.ReadAt(got, uint64(at))); err != nil || !bytes.HasPrefix(model[at:], got) {
			return fmt.Errorf("after write %d, a read at %d fails or differs: %w", seq, at, err)
		}
		select {
		case rounds <- time.Now():
		default:
		}
	}
	return nil
}

// TestBackEndKilled: no request fails, and the content is exact.
func TestBackEndKilled(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, kind string) {
		b := newBackEnd(t, kind, 16*mib)
		s, model, rounds := create(t, b.o), make([]byte, 16*mib), make(chan time.Time)
		ctx, stop := context.WithCancel(t.Context())
		var load errgroup.Group
		seed := seedtest.MixWithName(t)
		load.Go(func() error { return verifyingLoad(ctx, s, model, rand.New(rand.NewSource(seed)), rounds) })
		rng := rand.New(rand.NewSource(seed + 1))
		stalls := make([]time.Duration, chooseSize(10, 100))
		if kind == "qemu-poll" {
			stalls = stalls[:10]
		}
		for i := range stalls {
			time.Sleep(time.Duration(rng.Intn(20000)) * time.Microsecond)
			killed := time.Now()
			b.kill()
			<-rounds // it may have begun before
			stalls[i] = (<-rounds).Sub(killed)
		}
		stop()
		check(t, errors.Join(load.Wait(), s.Close()))
		slices.Sort(stalls)
		t.Logf("%d kills; until two more writes were flushed: median %v, longest %v", len(stalls), stalls[len(stalls)/2], slices.Max(stalls))
		if b.file != "" { // it is an extent like any other
			b.Engine.(*qsd.Engine).Close()
			b.o.Path, b.o.VhostUser = b.file, nil
			zdb(t, b.o, "-bcc", b.o.Pool)
		}
		s = open(t, b.o)
		if at := storetest.FirstDiff(storetest.Content(t, s), model); at >= 0 {
			t.Errorf("the content differs at byte %d", at)
		}
		check(t, s.Close())
	})
}

// TestVhostSpace: the extent has one user, grows while it is open, and gives space back.
func TestVhostSpace(t *testing.T) {
	eachBackEnd(t, func(t *testing.T, kind string) {
		b := newBackEnd(t, kind, 64*mib)
		s := create(t, b.o)
		defer func() { check(t, s.Close()) }()
		if _, err := dmu.Open(b.o); !errors.Is(err, store.ErrInUse) {
			t.Fatalf("a second user: %v", err)
		}
		check(t, errors.Join(b.Grow(t.Context(), "x", 2048*mib), s.Grow()))
		for i := range history.Seq(64) {
			mustApply(t, s, writeOp(i+1, uint64(i)*mib, random(mib)))
		}
		allocated := func() uint64 {
			check(t, s.SetMeta(nil))
			x, err := b.Open(t.Context(), "x")
			check(t, err)
			return x.Allocated
		}
		full := allocated()
		if space, err := s.Space(); err != nil || space.Size < 1500*mib {
			t.Errorf("after growth: %+v, %v", space, err)
		}
		mustApply(t, s, store.Op{Kind: store.Unmap, Seq: 65, Extent: block.Extent{Len: 64 * mib}})
		for end := time.Now().Add(time.Minute); allocated() > full-32*mib; time.Sleep(50 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("%d of %d bytes are still allocated", allocated(), full)
			}
		}
	})
}

// returning is a Source whose disk is another one for each connection.
type returning struct{ vhostuser.Source }

func (r returning) Connect(ctx context.Context) (*net.UnixConn, vhostuser.Disk, error) {
	conn, d, err := r.Source.Connect(ctx)
	d.Generation = uuid.NewString()
	return conn, d, err
}

// TestBackEndLost: calls end with the reason.
func TestBackEndLost(t *testing.T) {
	t.Parallel()
	for want, fault := range map[string]func(b *backEnd) error{
		"is missing":      func(b *backEnd) error { return os.Remove(b.file) },
		"was unavailable": func(b *backEnd) error { b.kill(); return nil },
		"no vhost-user back end answers": func(b *backEnd) error {
			dmu.SetBackEndWait(time.Second)
			pid := b.pid()
			if pid == 0 {
				return errors.New("no daemon runs")
			}
			return errors.Join(os.Setenv("PATH", ""), syscall.Kill(pid, syscall.SIGKILL))
		},
		"output error": func(b *backEnd) error { return unix.Prlimit(b.pid(), unix.RLIMIT_FSIZE, &unix.Rlimit{}, nil) },
	} {
		t.Run(want[:6], func(t *testing.T) {
			if runInChild(t) {
				return
			}
			b := newBackEnd(t, "qemu", 16*mib)
			b.o.VhostUser = returning{b.o.VhostUser}
			s := create(t, b.o)
			check(t, fault(b))
			var err error
			for seq, end := history.Seq(1), time.Now().Add(30*time.Second); err == nil && time.Now().Before(end); seq++ {
				err = errors.Join(s.Apply([]store.Op{writeOp(seq, 0, random(4096))}), s.Flush())
			}
			if err = errors.Join(err, s.Close()); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
}
