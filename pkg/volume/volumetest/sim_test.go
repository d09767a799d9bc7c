package volumetest

import (
	"bufio"
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"
	"time"

	"github.com/cask-storage/cask/pkg/quorum"
)

var (
	seeds = flag.Uint64("seeds", 0, "how many seeds to run; 0: the test's default")
	first = flag.Uint64("first", 0, "the first seed; 0: 1 with -short, a new one without it")
	seed  = flag.Uint64("seed", 0, "replay this run")
	dir   = flag.String("traces", "", "where to write the trace of a failing or replayed run; a temporary directory when empty")
)

// defaultSeeds is how many seeds TestSimulation runs without -seeds.
const defaultSeeds = 1500

// chooseSeeds returns the range of seeds to run, both ends included, and logs it.
func chooseSeeds(t *testing.T, count uint64) (from, to uint64) {
	t.Helper()
	from = *first
	if from == 0 {
		from = 1
		if !testing.Short() {
			from += rand.Uint64N(1e9)
		}
	}
	t.Logf("seeds %d to %d", from, from+count-1)
	return from, from + count - 1
}

// TestMain trades memory for speed. A run needs little memory.
func TestMain(m *testing.M) {
	debug.SetGCPercent(800)
	m.Run()
}

// options depend on the seed only.
func options(seed uint64) Options { return plan(seed, seed%12) }

// plan is one of twelve kinds of runs.
func plan(seed, kind uint64) Options {
	o := Options{Seed: seed, Replicas: 3, Level: quorum.Quorum, Duration: 20 * time.Second}
	switch kind {
	case 1:
		o.Replicas = 5
	case 2:
		o.Level = quorum.All
	case 3:
		o.Replicas = 2
	case 4:
		o.Replicas = 1
	case 5, 6:
		o.PowerCuts = true
	case 7:
		o.PowerCuts, o.Spares = true, 2
	case 8:
		o.Spares = 2
	case 9:
		o.Level, o.Spares = quorum.All, 1
	case 10:
		o.Level, o.Replicas, o.Zones = []quorum.Level{quorum.Local, quorum.Each}[seed/12%2], 5, 3
	case 11:
		o.Level, o.Replicas, o.Spares, o.Zones, o.PowerCuts = quorum.Local, 4, 1, 2, seed/12%2 == 0
	}
	return o
}

func TestSimulation(t *testing.T) {
	if *seed != 0 {
		replay(t, *seed)
		return
	}
	reported := time.Duration(0)
	from, to := chooseSeeds(t, cmp.Or(*seeds, defaultSeeds))
	h := Hunt{From: from, To: to, Options: options, Progress: func(done uint64, elapsed time.Duration) {
		if elapsed > reported+5*time.Second {
			reported = elapsed
			t.Logf("%d of %d seeds, %.1f per second", done, to-from+1, float64(done)/elapsed.Seconds())
		}
	}}
	found := h.Run()
	t.Logf("%d seeds, %.1f per second: %+v", found.Seeds, found.PerSecond(), found.Sum)
	if found.Broken != nil {
		replay(t, found.Broken.Seed)
	}
}

// TestSimulationOfRests has its own runs, so that the recorded seeds of mutants stay valid.
func TestSimulationOfRests(t *testing.T) {
	if *seed != 0 {
		t.Skip("one volume is replayed")
	}
	from, to := chooseSeeds(t, max(cmp.Or(*seeds, defaultSeeds)/5, 24))
	found := Hunt{From: from, To: to, Options: func(seed uint64) Options {
		o := options(seed)
		o.Rests = true
		return o
	}}.Run()
	if found.Broken != nil {
		t.Fatalf("%v\nreplay: make sim FIRST=%d SEEDS=1", found.Broken, found.Broken.Seed)
	}
	if t.Logf("%+v", found.Sum); found.Sum.Rested == 0 {
		t.Error("no target has rested")
	}
}

// TestReplicaLeavesAtTheEnd: in this run a leaving replica stays for its only copy of a block.
func TestReplicaLeavesAtTheEnd(t *testing.T) {
	o := options(196851451)
	o.Rests = true
	if _, broken := Run(o); broken != nil {
		t.Fatal(broken)
	}
}

// TestStopBeforeServing: in this run a target stops right after it has acquired its epoch, while an
// older one still serves reads.
func TestStopBeforeServing(t *testing.T) {
	if _, broken := Run(options(194381100)); broken != nil {
		t.Fatal(broken)
	}
}

// TestReplay: a run depends on its options only. Otherwise a seed could not be repeated.
func TestReplay(t *testing.T) {
	for s := uint64(101); s < 113; s++ {
		var lines []string
		o := options(s)
		o.Trace = func(l string) { lines = append(lines, l) }
		_, _ = Run(o)
		n := 0
		o.Trace = func(l string) {
			if n < len(lines) && lines[n] != l {
				t.Fatalf("seed %d, line %d: %s\nthe run before: %s", s, n+1, l, lines[n])
			}
			n++
		}
		if _, _ = Run(o); n != len(lines) {
			t.Fatalf("seed %d: %d lines, the run before %d", s, n, len(lines))
		}
	}
}

// replay runs a seed with its trace. If it fails, the end of the trace is shown.
func replay(t *testing.T, s uint64) {
	d := *dir
	if d == "" {
		d = os.TempDir()
	}
	f, err := os.Create(filepath.Join(d, fmt.Sprintf("cask-sim-%d.trace", s)))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	out := bufio.NewWriter(f)
	o := options(s)
	fmt.Fprintf(out, "%+v\n", o)
	var last []string
	o.Trace = func(l string) {
		fmt.Fprintln(out, l)
		if last = append(last, l); len(last) > 40 {
			last = last[1:]
		}
	}
	res, broken := Run(o)
	if err := out.Flush(); err != nil {
		t.Fatal(err)
	}
	t.Logf("seed %d: %+v, trace: %s", s, res, f.Name())
	if broken == nil {
		return
	}
	for _, l := range last {
		t.Log(l)
	}
	t.Fatalf("%v\ntrace:  %s\nreplay: make sim SEED=%d", broken, f.Name(), s)
}

// runGroup has two or three volumes of the kinds that lose no acknowledged write.
func runGroup(seed uint64) (complete int, broken *Broken) {
	var volumes []Options
	for i := range 2 + seed%2 {
		volumes = append(volumes, plan(3*seed+i, (seed+i)%5))
	}
	return RunGroup(volumes...)
}

func TestSimulationOfGroups(t *testing.T) {
	if *seed != 0 {
		t.Skip("one volume is replayed")
	}
	groups := 0
	from, to := chooseSeeds(t, max(cmp.Or(*seeds, defaultSeeds)/10, 20))
	for s := from; s <= to; s++ {
		complete, broken := runGroup(s)
		if groups += complete; broken != nil {
			t.Fatalf("%v\nreplay: make sim FIRST=%d SEEDS=1", broken, s)
		}
	}
	if t.Logf("%d complete groups", groups); groups == 0 {
		t.Fail()
	}
}
