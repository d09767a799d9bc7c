//go:build caskzfs

package dmu_test

import (
	"bufio"
	"bytes"
	"cmp"
	"flag"
	"fmt"
	mathrand "math/rand"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

var (
	mixSeed     = flag.Uint64("mix-seed", 0, "the seed of TestMix for all shapes")
	mixDuration = flag.Duration("mix-duration", 0, "TestMix: the time for all shapes together, with new seeds")
)

const mixCrashes = 4 // for each shape without -mix-duration

type mixShape struct {
	record      uint32
	compression string
}

func listMixShapes() (all []mixShape) {
	if *mixDuration == 0 && *mixSeed == 0 {
		return []mixShape{{8 << 10, "lz4"}, {64 << 10, "off"}}
	}
	for _, record := range []uint32{4 << 10, 8 << 10, 16 << 10, 64 << 10, 128 << 10} {
		for _, compression := range []string{"off", "lz4", "zstd"} {
			all = append(all, mixShape{record, compression})
		}
	}
	return all
}

// TestMix kills a store again and again, also with a loss of power. It then has a prefix with all
// that was flushed, the snapshots of that prefix, and complete lists of changes. Nothing leaks.
func TestMix(t *testing.T) {
	if arg := os.Getenv(mixEnv); arg != "" {
		runMixVictim(arg)
	}
	if runInChild(t) {
		return
	}
	shapes := listMixShapes()
	for _, shape := range shapes {
		t.Run(fmt.Sprintf("%dK-%s", shape.record>>10, shape.compression), func(t *testing.T) {
			seed := uint64(shape.record)
			if *mixDuration > 0 || !testing.Short() {
				seed = 1 + rand.Uint64N(1e9)
			}
			newMixRun(t, shape, cmp.Or(*mixSeed, seed)).crashFor(*mixDuration / time.Duration(len(shapes)))
		})
	}
}

// mixRun is one store through all its crashes.
type mixRun struct {
	t       *testing.T
	o       dmu.Options
	m       *mixModel
	rng     *rand.Rand
	undo    string // path of the undo log
	flushed history.Seq
}

func newMixRun(t *testing.T, shape mixShape, seed uint64) *mixRun {
	t.Logf("-mix-seed %d", seed)
	r := &mixRun{t: t, o: extent(t, 1<<30), m: newMixModel(seed, uint64(shape.record)), rng: rand.New(rand.NewPCG(seed, 7)),
		undo: filepath.Join(t.TempDir(), "undo")}
	r.o.Pool, r.o.Size, r.o.BlockSize, r.o.Compression = "mix", r.m.sizes[0], shape.record, shape.compression
	must(t, create(t, r.o).Close())
	return r
}

func (r *mixRun) crashFor(d time.Duration) {
	crashes := 0
	for end := time.Now().Add(d); crashes < mixCrashes || time.Now().Before(end); crashes++ {
		r.killVictim()
		time.Sleep(50 * time.Millisecond) // the kernel ends its requests a little later
		if b, err := os.ReadFile(r.undo); err == nil {
			losePower(r.t, r.o.Path, notStable(b), mathrand.New(mathrand.NewSource(r.rng.Int64())))
			must(r.t, os.Remove(r.undo))
		}
		if r.rng.IntN(3) > 0 { // otherwise the next victim replays
			r.checkStore()
		}
	}
	r.checkStore()
	if out := zdb(r.t, r.o, "-bcc", r.o.Pool); !bytes.Contains(out, []byte("No leaks")) {
		r.t.Errorf("zdb -bcc: %s", out)
	}
	checkEmptyAccounts(r.t, r.o, r.m)
	r.t.Logf("%d crashes, %d operations, size %d MiB", crashes, r.m.seq, r.m.sizes[0]>>20)
}

// killVictim starts a victim, and kills it a while after it has opened the store, or earlier.
func (r *mixRun) killVictim() {
	cmd := exec.Command(os.Args[0], "-test.run=^TestMix$")
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d %d %q", mixEnv, r.m.seed, r.rng.Uint64(), r.o.Path))
	if r.rng.IntN(3) == 0 {
		cmd.Env = append(cmd.Env, undoEnv+"="+r.undo)
	}
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	must(r.t, err, cmd.Start())
	life := time.Duration(r.rng.IntN(1500)) * time.Millisecond
	timer, timed := time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() }), false
	defer timer.Stop()
	if r.rng.IntN(5) == 0 { // maybe during the replay
		timed = timer.Reset(life / 5)
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		var mark history.Seq
		if _, err := fmt.Sscanf(lines.Text(), "f %d", &mark); err != nil {
			r.t.Errorf("the victim says: %s", lines.Text())
		}
		if !timed {
			timed = timer.Reset(life)
		}
		r.flushed = max(r.flushed, mark)
	}
	err = cmd.Wait()
	if how := cmd.ProcessState.Sys().(syscall.WaitStatus); how.Signal() != syscall.SIGKILL || !timed {
		r.t.Fatalf("the victim hangs or has ended by itself: %v", err)
	}
}

func (r *mixRun) checkStore() {
	s := open(r.t, r.o)
	defer func() { must(r.t, s.Close()) }()
	mark := s.Info().Mark
	if mark < max(r.flushed, r.m.seq) {
		r.t.Fatalf("mark %d after the crash, %d was stable", mark, max(r.flushed, r.m.seq))
	}
	r.m.advanceTo(mark)
	must(r.t, r.m.check(s, r.rng))
}

// checkEmptyAccounts drops the snapshots and unmaps everything. Then ZFS must count nothing for the content.
func checkEmptyAccounts(t *testing.T, o dmu.Options, m *mixModel) {
	s := open(t, o)
	for _, x := range s.Snapshots() {
		mustApply(t, s, dropOp(s.Info().Mark+1, x.Seq))
	}
	mustApply(t, s, store.Op{Kind: store.Unmap, Seq: s.Info().Mark + 1, Extent: block.Extent{Len: s.Info().Size}})
	must(t, m.compareAll(s.ReadAt, make([]uint32, len(m.stamps)), s.Info().Size), s.Close())
	out := zdb(t, o, "-dd", o.Pool+"/vol")
	if !regexp.MustCompile(`\n +1 +\d+ +8K +\S+ +0 +512 +\S+ +0\.00 +zvol object`).Match(out) || !regexp.MustCompile(`, 16\.\dM, `).Match(out) {
		t.Errorf("an empty volume has more than its ring: %s", out)
	}
}
