//go:build caskzfs

package datapath

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const (
	stepsPerRound = 24
	traceShown    = 60 // last lines of the trace in a failure's output
)

// run is the test of one seed.
type run struct {
	t       *testing.T
	seed    uint64
	rng     *rand.Rand // of the current step
	total   *totals
	began   time.Time
	round   int
	stamp   stamp // of the last write
	volumes int   // how many were created
	trace   []string
	log     *os.File // the trace, and the logs of targets and replicas
}

func newRun(t *testing.T, seed uint64, total *totals) *run {
	r := &run{t: t, seed: seed, total: total, began: time.Now(), rng: rand.New(rand.NewPCG(seed, 0))}
	dir, err := os.MkdirTemp("", "cask-datapath-")
	r.must(err)
	r.log, err = os.OpenFile(filepath.Join(dir, "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	r.must(err)
	t.Cleanup(func() {
		r.must(r.log.Close())
		if !t.Failed() {
			r.must(os.RemoveAll(dir))
			return
		}
		t.Logf("the end of the trace:\n%s\nThe whole trace, with the logs of all processes: %s\nRun it again: make datapath SEED=%d ROUNDS=%d",
			strings.Join(r.trace[max(0, len(r.trace)-traceShown):], "\n"), r.log.Name(), seed, max(r.round, 1))
	})
	return r
}

func (r *run) playRounds(rounds int) {
	v := r.createVolume(r.chooseShape(), make(image, (2+r.rng.IntN(3))*mib/sectorSize), nil)
	if r.chance(80) {
		v.age()
	}
	for r.round = 1; r.round <= rounds; r.round++ {
		r.note("ROUND %d", r.round)
		v.playSteps(planSteps(rand.New(rand.NewPCG(r.seed, uint64(r.round))), volumeSteps(), stepsPerRound))
		v.checkAll()
		r.total.rounds++
	}
	r.round = rounds
	v.destroy()
}

func (r *run) note(format string, args ...any) {
	line := fmt.Sprintf("%7.2fs ", time.Since(r.began).Seconds()) + fmt.Sprintf(format, args...)
	r.trace = append(r.trace, line)
	fmt.Fprintln(r.log, "TRACE", line)
}

func (r *run) fail(format string, args ...any) {
	r.t.Helper()
	r.note("BROKEN "+format, args...)
	r.t.Fatalf("seed %d, round %d, after %.0f s: %s", r.seed, r.round, time.Since(r.began).Seconds(), fmt.Sprintf(format, args...))
}

func (r *run) must(err error) {
	r.t.Helper()
	if err != nil {
		r.fail("%v", err)
	}
}

// chance is true in so many of 100 calls.
func (r *run) chance(percent int) bool { return r.rng.IntN(100) < percent }

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }
