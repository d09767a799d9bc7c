package volumetest

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/volume"
)

// group is several volumes on one clock, each with its own hosts and faults.
type group struct {
	worlds   []*world
	attempts []*attempt
}

// attempt is a try to take snapshots of all volumes at one instant.
type attempt struct {
	name    string
	holding []*target
	taken   map[*world]history.Seq
}

// RunGroup simulates several volumes in one history, and takes groups of snapshots of them. It
// returns how many were complete, and the first failed check.
func RunGroup(volumes ...Options) (complete int, broken *Broken) {
	g := &group{}
	for _, o := range volumes {
		w := newWorld(o)
		w.setUp()
		g.worlds = append(g.worlds, w)
	}
	end := volume.Time(volumes[0].Duration)
	for now := ms; now < end; now += ms {
		for _, w := range g.worlds {
			w.runUntil(now)
		}
		if now%(400*ms) == 0 && !slices.ContainsFunc(g.worlds, func(w *world) bool { return !w.newest().alive || w.newest().core.Phase() != volume.Serving }) {
			g.begin()
		}
	}
	for _, a := range g.attempts {
		if len(a.taken) == len(g.worlds) {
			complete++
			g.check(a)
		}
	}
	for _, w := range g.worlds {
		w.heal()
		w.runUntil(end + liveness)
		_, failed := w.finish()
		broken = cmp.Or(broken, failed)
	}
	return complete, broken
}

// delay is how long a target needs to hear of another one. It is more than the clocks of the
// worlds differ, and sometimes more than a hold lasts.
func (w *world) delay() volume.Time {
	if w.chance(0.15) {
		return w.between(2*ms, 2*volume.HoldTime)
	}
	return w.between(2*ms, 100*ms)
}

// ask has t do a request after a delay, and calls then if it succeeds.
func (t *target) ask(r *volume.Request, then func()) {
	r.Owner = func(_ *volume.Request, err error) {
		if err == nil {
			then()
		}
	}
	t.w.after(t.w.delay(), func() { t.step(func() { t.core.Submit(t.now(), r) }) })
}

func (g *group) begin() {
	a := &attempt{name: fmt.Sprint("g", len(g.attempts)), taken: map[*world]history.Seq{}}
	g.attempts = append(g.attempts, a)
	for _, w := range g.worlds {
		t := w.newest()
		w.snaps = append(w.snaps, snapOp{name: a.name, call: w.now})
		t.ask(&volume.Request{Op: volume.OpHold, Name: a.name}, func() {
			if a.holding = append(a.holding, t); len(a.holding) == len(g.worlds) {
				a.take()
			}
		})
	}
}

func (a *attempt) take() {
	for _, t := range a.holding {
		r := &volume.Request{Op: volume.OpSnapshot, Name: a.name, Held: true}
		t.ask(r, func() { a.taken[t.w], t.w.snap(a.name).ret = r.Seq(), t.w.now })
	}
}

// check looks for a write in the group that was sent after the answer to one that it lacks.
func (g *group) check(a *attempt) {
	lastIn, firstOut := time.Duration(0), time.Duration(math.MaxInt64)
	for _, w := range g.worlds {
		for _, o := range w.ops {
			if o.seq > a.taken[w] {
				firstOut = min(firstOut, o.Ret)
			} else if o.seq != 0 {
				lastIn = max(lastIn, o.Calls[0])
			}
		}
	}
	if firstOut < lastIn {
		g.worlds[0].fail(Snapshots, "group %s has a write that was sent at %v, and lacks one that was acknowledged at %v", a.name, lastIn, firstOut)
	}
}
