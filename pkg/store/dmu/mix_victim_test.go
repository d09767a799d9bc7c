//go:build caskzfs

package dmu_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
)

// mixEnv makes TestMix the process that is killed. It has the seed of the model, the seed of this
// process and the path of the extent.
const mixEnv = "DMU_TEST_MIX"

// mixVictim applies operations until it is killed. Other goroutines flush, read, list, scrub and
// grow meanwhile. It prints "f" and the mark after each flush.
type mixVictim struct {
	path    string
	s       *dmu.Store
	mu      sync.RWMutex
	m       *mixModel
	applied atomic.Uint64
}

func (*mixVictim) must(err error) {
	if err != nil {
		victimFails(err)
	}
}

func runMixVictim(arg string) {
	var v mixVictim
	var seed, life uint64
	_, err := fmt.Sscanf(arg, "%d %d %q", &seed, &life, &v.path)
	v.must(err)
	rng := rand.New(rand.NewPCG(life, 0))
	if undo := os.Getenv(undoEnv); undo != "" {
		keepUndoLog(undo)
	}
	dmu.SetTableSize([]int{4 << 20, 4 << 20, 1 << 20}[rng.IntN(3)])
	v.s, err = dmu.Open(dmu.Options{Path: v.path, Pool: "mix", IO: dmu.IO(1 + rng.IntN(3)), Memory: []uint64{0, 1 << 30}[rng.IntN(2)]})
	v.must(err)
	v.m = newMixModel(seed, uint64(v.s.Info().BlockSize))
	v.m.advanceTo(v.s.Info().Mark)
	v.applied.Store(uint64(v.m.seq))
	fmt.Printf("f %d\n", v.m.seq)

	repeat := func(pause time.Duration, f func(*rand.Rand)) {
		rng := rand.New(rand.NewPCG(rng.Uint64(), 0))
		go func() {
			for {
				time.Sleep(time.Duration(rng.Int64N(int64(2 * pause))))
				f(rng)
			}
		}()
	}
	flushPause := []time.Duration{200 * time.Microsecond, 5 * time.Millisecond, 100 * time.Millisecond, time.Second}[rng.IntN(4)]
	for range 2 {
		repeat(flushPause, v.flushStore)
		repeat(time.Millisecond, v.checkRead)
	}
	repeat(700*time.Millisecond, v.checkChanged)
	repeat(time.Second, v.maintainPool)
	for {
		v.applyBatch(rng)
	}
}

func (v *mixVictim) applyBatch(rng *rand.Rand) {
	v.mu.Lock()
	defer v.mu.Unlock()
	var ops []store.Op
	for range 1 + rng.IntN(1<<rng.IntN(5)) {
		op := v.m.advance()
		if op.Kind == store.Write {
			v.m.addData(&op)
		}
		if ops = append(ops, op); op.Kind == store.Resize {
			break
		}
	}
	v.must(v.s.Apply(ops))
	v.applied.Store(uint64(v.m.seq))
}

func (v *mixVictim) flushStore(*rand.Rand) {
	seq := v.applied.Load()
	v.must(v.s.Flush())
	fmt.Printf("f %d\n", seq)
}

func (v *mixVictim) checkRead(rng *rand.Rand) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	from := rng.IntN(v.m.countSectors())
	v.must(v.m.compare(v.s.ReadAt, v.m.stamps, from, min(1+rng.IntN(1<<rng.IntN(10)), mixSectors-from%mixSectors)))
}

func (v *mixVictim) checkChanged(rng *rand.Rand) {
	v.mu.RLock()
	m := *v.m
	m.changed = slices.Clone(m.changed)
	v.mu.RUnlock()
	since := m.seq - history.Seq(rng.Uint64N(min(uint64(m.seq), 600)+1))
	list, err := v.s.Changed(since)
	v.must(err)
	v.must(m.checkList(list, m.changed, since))
}

func (v *mixVictim) maintainPool(rng *rand.Rand) {
	switch rng.IntN(3) {
	case 0:
		_ = v.s.BeginScrub() // one may be running
	case 1:
		v.s.GiveBack()
	default:
		st, err := os.Stat(v.path)
		v.must(err)
		v.must(os.Truncate(v.path, st.Size()+32<<20))
		v.must(v.s.Grow())
	}
	damaged, others, err := v.s.Rotten()
	v.must(err)
	if len(damaged) > 0 || others > 0 {
		victimFails(fmt.Errorf("damaged blocks: %v, and %d others", damaged, others))
	}
}
