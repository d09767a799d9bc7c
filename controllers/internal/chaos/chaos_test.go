package chaos

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
)

const (
	allKinds   = "keys,encryption,sharing,claims,snapshots,unprotected,objects,restore,adoption,nodes,upgrade,sleep,moves,bin"
	shortKinds = "snapshots,unprotected,adoption" // the others wait for grace periods, replace many nodes or have cheaper tests
)

var (
	seed     = flag.Uint64("seed", 1, "seed of the operations; 0 takes a new one")
	rounds   = flag.Int("rounds", 0, "number of rounds, without -duration; 0 plays each kind once")
	duration = flag.Duration("duration", 0, "begin new rounds for this long")
	kinds    = flag.String("kinds", "", "kinds of rounds, which take turns (default: all, and fewer with -short)")
	live     = flag.Bool("live", false, "log each operation when it happens")
	patience = flag.Duration("patience", 90*time.Second, "time that Cask has to recover")
)

// leakRounds is the number of rounds between two checks for leaks, which wait for the operator's grace periods.
const leakRounds = 8

// operate does one of the operations, and lets a moment pass or not.
func (w *world) operate(choices ...func()) {
	w.operations++
	pick(w, choices...)()
	w.run(pick(w, 0, 50*time.Millisecond, 300*time.Millisecond))
}

// playRound does the operations of one kind of round.
func (w *world) playRound(kind string) {
	background := []func(){w.bounceOperator, w.bounceCSI, w.toggleApp, w.deletePod, w.editVolume}
	switch kind {
	case "keys":
		w.playKeys(background)
	case "encryption":
		w.playEncryption()
	case "sharing":
		w.playSharing(background)
	case "claims":
		w.operate(w.replaceApp, w.replaceApp, w.retainVolume)
		w.operate(background...)
		w.operate(w.cancelClaims)
	case "snapshots":
		w.operate(w.makeRoom)
		w.operate(w.recreateClaim)
		w.operate(append(background, w.protectAnyClaim)...)
	case "unprotected":
		w.operate(func() { w.drainUnprotected(w.losePod) })
		w.operate(func() { w.drainUnprotected(w.loseBudget) })
	case "nodes":
		w.operate(w.bounceOperator, w.toggleApp)
		w.operate(w.replaceNode)
	case "moves":
		for range 3 {
			w.operate(w.requestMove, w.requestMove, w.moveApp)
			w.operate(background...)
		}
	case "upgrade":
		w.operate(w.upgradeNodes)
	case "sleep":
		w.whileAsleep(func() {
			w.operate(w.deleteObject, w.editObject, w.editVolume)
			w.operate(w.rotateKey, w.pruneKeys)
			w.operate(w.protectAnyClaim)
			w.operate(w.toggleApp, w.restoreBeforeDrain)
			w.operate(func() {
				w.replaceNodes(pick(w, corev1.TaintNodeUnschedulable, pick(w, removalTaints...)), slices.Clone(w.nodes))
			})
		})
	case "bin":
		w.whileInBin(func(n *node) {
			w.operate(w.bounceOperator, w.bounceCSI, w.deletePod)
			w.operate(func() { w.drainAndDelete(n) })
		})
		w.operate(w.racePurge)
	case "objects":
		for range 3 {
			w.operate(w.deleteObject, w.editObject)
			w.operate(background...)
		}
	case "restore":
		w.operate(w.editVolume)
		w.operate(w.restoreCurrentBackup)
		w.operate(w.bounceOperator, w.bounceCSI)
	case "adoption":
		w.operate(w.restoreOldBackup)
	default:
		w.Fatalf("-kinds: there is no kind %q; use some of %s", kind, allKinds)
	}
}

func TestPeopleAndTools(t *testing.T) {
	if testing.Short() {
		*kinds = cmp.Or(*kinds, shortKinds)
	}
	if *seed == 0 {
		*seed = rand.Uint64()
	}
	t.Logf("seed %d", *seed)
	w := newWorld(t, *seed)
	done := 0
	defer func() {
		t.Logf("%d rounds, %d operations in %v", done, w.operations, time.Since(w.began).Round(time.Second))
	}()
	for _, replicas := range []int{1, 1, 3} {
		w.addApp(replicas)
	}
	w.awaitService()
	turns := slices.Collect(strings.SplitSeq(strings.ToLower(cmp.Or(*kinds, allKinds)), ","))
	for ; *duration == 0 && done < cmp.Or(*rounds, len(turns)) || time.Since(w.began) < *duration; done++ {
		kind := strings.TrimSpace(turns[done%len(turns)])
		w.note("round %d: %s", done+1, kind)
		w.playRound(kind)
		w.awaitService()
		if done%leakRounds == leakRounds-1 {
			w.await("something leaks", w.leak)
		}
	}
	w.await("something leaks", w.leak)
}
