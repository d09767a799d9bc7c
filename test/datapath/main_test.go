//go:build caskzfs

package datapath

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	seedFlag     = flag.Uint64("seed", 0, "run only this seed")
	roundsFlag   = flag.Int("rounds", 2, "rounds for each seed")
	durationFlag = flag.Duration("duration", 0, "run new seeds for this long, instead of the fixed ones")
	patience     = flag.Duration("patience", 90*time.Second, "how long something may take before it counts as a hang")
	withoutFlag  = flag.String("without", "", "steps and checks to leave out, with commas, to narrow down a failure")
)

// shortSeeds are those of make test. They have 3 replicas or 1, and together all kinds of steps in
// their first two rounds. Choose new ones when the weights of the steps change.
var shortSeeds = []uint64{3124, 1785, 3269}

const fiveReplicasSeed = 589

func TestMain(m *testing.M) {
	if config := os.Getenv(childEnv); config != "" {
		if err := runChild(config); err != nil {
			fmt.Fprintln(os.Stderr, "the replica has failed:", err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// TestDataPath runs the fixed seeds, one seed, or new seeds for some time. Without -short it adds
// a new seed to the fixed ones.
func TestDataPath(t *testing.T) {
	checkWithoutFlag(t)
	began, total := time.Now(), totals{steps: map[string]int{}}
	runSeed := func(seed uint64) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { newRun(t, seed, &total).playRounds(*roundsFlag) })
	}
	switch {
	case *seedFlag != 0:
		runSeed(*seedFlag)
	case *durationFlag > 0:
		for time.Since(began) < *durationFlag && !t.Failed() {
			runSeed(1 + rand.Uint64N(1e9))
		}
	default:
		for _, seed := range shortSeeds {
			runSeed(seed)
		}
		if *withoutFlag == "" && total.rounds >= 2*len(shortSeeds) && *roundsFlag >= 2 {
			total.checkCoverage(t)
		}
		if !testing.Short() {
			runSeed(fiveReplicasSeed)
			runSeed(1 + rand.Uint64N(1e9))
		}
	}
	t.Logf("%d rounds and %d operations of hosts in %v; %d half rollbacks, %d bytes repaired; steps: %v",
		total.rounds, total.operations, time.Since(began).Round(time.Second), total.mixtures, total.repaired, total.steps)
}

// totals counts the work of all seeds.
type totals struct {
	rounds, operations int
	mixtures           int    // left by interrupted rollbacks
	repaired           uint64 // bytes in which replicas differed
	steps              map[string]int
}

// checkCoverage fails if the fixed seeds have stopped doing something.
func (all totals) checkCoverage(t *testing.T) {
	for _, s := range volumeSteps() {
		if all.steps[s.name] == 0 {
			t.Errorf("no fixed seed has the step %q; choose other seeds", s.name)
		}
	}
	if all.repaired == 0 {
		t.Error("no fixed seed has repaired a replica that differs; choose other seeds")
	}
}

func listLeftOut() []string {
	return strings.FieldsFunc(strings.ToLower(*withoutFlag), func(r rune) bool { return r == ',' || r == ' ' })
}

func isLeftOut(name string) bool { return slices.Contains(listLeftOut(), name) }

func checkWithoutFlag(t *testing.T) {
	known := []string{"lists", "zdb", "head", "series"}
	for _, s := range slices.Concat(volumeSteps(), cloneSteps()) {
		if !slices.Contains(known, s.name) {
			known = append(known, s.name)
		}
	}
	for _, name := range listLeftOut() {
		if !slices.Contains(known, name) {
			t.Fatalf("-without: %q is no step or check; use some of %s", name, strings.Join(known, ","))
		}
	}
}
