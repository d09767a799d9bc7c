// Package volumetest is the simulator of replication. The real core of the target, the
// real rules of the replica and the real wire codec run against a simulated clock, network,
// authority and store, with faults. Each run is checked; see Check. Package mutant breaks
// the rules one by one, to show that the checks notice.
//
// A run depends on its Options only. So a seed that fails can be repeated exactly.
//
// # Concurrency
//
// One goroutine for each run. Runs are independent.
package volumetest

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"time"

	"github.com/cask-storage/cask/pkg/block/historytest"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/volume"
)

// Options choose a run.
type Options struct {
	Seed     uint64
	Replicas int
	Level    quorum.Level
	// Spares are nodes that do not vote at first. If there are any, levels and voters
	// change during the run.
	Spares int
	// Zones is the number of zones that the nodes are in; 0: zones do not matter.
	Zones int
	// Duration of the faults, in simulated time.
	Duration time.Duration
	// PowerCuts lets all replicas lose their memory at once. Then only flushed writes must
	// survive.
	PowerCuts bool
	// Rests lets targets tick seldom while they are resting, and replicas forget their tail.
	Rests bool
	// Focus names the faults of the run: those of faultKinds, and those that favours is
	// called with. nil: a random choice.
	Focus []string
	// Trace gets a line for each event; it may be nil.
	Trace func(string)
}

// Check is what a run is checked for.
type Check string

// The checks.
const (
	Linearizable Check = "linearizable" // each block is a register (without power cuts)
	Durable      Check = "durable"      // no read is older than what was flushed before it
	Prefix       Check = "prefix"       // the content of a member is a prefix of the history that it names
	Snapshots    Check = "snapshots"    // an acknowledged snapshot exists, and has the content of that time
	Listed       Check = "listed"       // the lists of a member have all that its history has changed
	Identical    Check = "identical"    // replicas have the same content in the end
	Live         Check = "live"         // everything completes once the faults have ended
	Protocol     Check = "protocol"     // no request fails, nothing panics, every message can be decoded
)

// Broken is a failed check.
type Broken struct {
	Check Check
	Seed  uint64
	At    time.Duration // of simulated time
	Text  string
}

func (b *Broken) Error() string {
	return fmt.Sprintf("seed %d at %.3f ms: not %s: %s", b.Seed, float64(b.At)/1e6, b.Check, b.Text)
}

const (
	ms        = volume.Time(time.Millisecond)
	blockSize = 512
	// recordSize is the smallest part that a store reads and checks.
	recordSize = 2 * blockSize
	blocks     = 48
	maxEvents  = 4 << 20 // of one run; more mean that something repeats without end
	liveness   = 120_000 * ms
)

// These bounds are so small that runs reach them. Window < tail < backlog.
var bounds = volume.Bounds{WindowOps: 24, WindowBytes: 24 * blockSize, BacklogOps: 60, BacklogBytes: 60 * blockSize, CopyChunk: 2 * blockSize, CopyNote: 4 * blockSize,
	CopyLeast: 40 * blockSize, CopyMost: 4000 * blockSize, VerifyRegion: 8 * blockSize, VerifyPiece: 4 * blockSize}

const tailOps = 36

// event happens at a time. Events of the same time happen in the order in which they were
// scheduled.
type event struct {
	at    volume.Time
	order uint64
	do    func()
}

type agenda []event

func (a agenda) Len() int { return len(a) }
func (a agenda) Less(i, j int) bool {
	return a[i].at < a[j].at || (a[i].at == a[j].at && a[i].order < a[j].order)
}
func (a agenda) Swap(i, j int) { a[i], a[j] = a[j], a[i] }
func (a *agenda) Push(x any)   { *a = append(*a, x.(event)) }
func (a *agenda) Pop() any {
	old := *a
	e := old[len(old)-1]
	*a = old[:len(old)-1]
	return e
}

// world is one run.
type world struct {
	opt      Options
	rng      *rand.Rand
	variety  *rand.Rand // chooses stores and releases, and leaves the faults of a seed as they are
	now      volume.Time
	agenda   agenda
	order    uint64
	replicas []*node
	targets  []*target // all so far; the last one is the newest
	conns    uint64
	auth     authority
	layout   *volume.Layout // nil: the volume has none
	healing  bool           // no more faults
	ambushes bool           // faults strike at the worst moment of a rebuild
	commits  bool           // all hosts flush so often that they get stable answers
	alone    *node          // the only replica with what was flushed last; see strengthen
	calm     volume.Time    // hosts write nothing until then
	peace    volume.Time    // no fault strikes a rebuild until then
	pace     volume.Time    // between requests of a client: with few writes, more errors stay visible
	clients  []*client
	ops      []op
	flushed  []historytest.Flush
	cuts     []volume.Time // power cuts
	snaps    []snapOp
	values   uint64
	starts   map[history.Epoch]history.Seq // first operation of each epoch
	numbered map[number]numbered
	rotted   int // blocks that a replica could no longer read
	rested   int // ticks that were skipped
	unjudged int // blocks whose history was not checked

	asked    int  // verifications that were requested
	verified int  // verifications with a result
	planted  bool // a replica was changed without its knowledge
	size     sizing

	sessionsOver int // sessions of clients that have ended
	err          *Broken
	transcript   *transcript // nil: there is none
}

// Result has the numbers of a run.
type Result struct {
	Ops, Targets, Crashes, Rebuilds, Resumed, Pulled, Returns, Events int
	SessionsOver                                                      int // sessions that ended because acknowledged writes may be lost
	Verified                                                          int // verifications with a result
	Rotted, Healed                                                    int // blocks that a replica could no longer read, and bytes that were repaired
	Rested                                                            int // ticks that resting targets skipped
	Unjudged                                                          int // blocks whose history has too many explanations to check
}

// Add sums results.
func (r *Result) Add(o Result) {
	r.Ops += o.Ops
	r.Targets += o.Targets
	r.Crashes += o.Crashes
	r.Rebuilds += o.Rebuilds
	r.Resumed += o.Resumed
	r.Pulled += o.Pulled
	r.Returns += o.Returns
	r.Events += o.Events
	r.Verified += o.Verified
	r.Rotted += o.Rotted
	r.Healed += o.Healed
	r.Unjudged += o.Unjudged
	r.Rested += o.Rested
	r.SessionsOver += o.SessionsOver
}

func newWorld(opt Options) *world {
	return &world{opt: opt, rng: rand.New(rand.NewPCG(opt.Seed, 1)), variety: rand.New(rand.NewPCG(opt.Seed, 2)), now: ms,
		starts: map[history.Epoch]history.Seq{}, numbered: map[number]numbered{}}
}

// Run simulates once. It returns the first failed check, nil if there is none.
func Run(opt Options) (res Result, broken *Broken) {
	w := newWorld(opt)
	defer func() {
		if p := recover(); p != nil {
			w.fail(Protocol, "panic: %v\n%s", p, debug.Stack())
			res, broken = w.result(), w.err
		}
	}()
	w.setUp()
	end := volume.Time(opt.Duration)
	w.runUntil(end)
	w.heal()
	w.runUntil(end + liveness)
	return w.finish()
}

func (w *world) setUp() {
	w.pace = []volume.Time{12 * ms, 60 * ms, 300 * ms}[w.rng.IntN(3)]
	for i := range w.opt.Replicas + w.opt.Spares {
		n := newNode(w, quorum.ReplicaID(fmt.Sprintf("r%d", i)))
		w.replicas = append(w.replicas, n)
		if i < w.opt.Replicas {
			w.auth.record.Voters = append(w.auth.record.Voters, n.id)
		}
	}
	w.commits = w.focused("commits") || w.opt.Focus == nil && w.opt.Seed%5 == 0
	w.setUpLayout()
	w.setUpSize()
	w.newTarget()
	for i := range 3 {
		w.clients = append(w.clients, newClient(w, i))
	}
	w.faults()
	w.watchPrefixes()
	w.after(w.between(0, 2000*ms), w.verifyAlways)
}

func (w *world) trace(format string, args ...any) {
	if w.opt.Trace != nil {
		w.opt.Trace(fmt.Sprintf("%9.3fms ", float64(w.now)/1e6) + fmt.Sprintf(format, args...))
	}
}

// after schedules do.
func (w *world) after(d volume.Time, do func()) {
	w.order++
	heap.Push(&w.agenda, event{w.now + d, w.order, do})
}

// between is a random time in this range.
func (w *world) between(lo, hi volume.Time) volume.Time {
	return lo + volume.Time(w.rng.Int64N(int64(hi-lo)+1))
}

func (w *world) chance(p float64) bool { return w.rng.Float64() < p }

func (w *world) fail(c Check, format string, args ...any) {
	if w.err == nil {
		w.err = &Broken{Check: c, Seed: w.opt.Seed, At: time.Duration(w.now), Text: fmt.Sprintf(format, args...)}
		w.trace("BROKEN %v", w.err)
	}
}

func (w *world) runUntil(end volume.Time) {
	for w.err == nil && len(w.agenda) > 0 && w.agenda[0].at <= end {
		if w.healing && !w.planted && w.quiet() {
			return
		}
		if w.order > maxEvents {
			w.fail(Live, "%d events: something repeats without end", w.order)
		}
		e := heap.Pop(&w.agenda).(event)
		w.now = e.at
		e.do()
	}
	w.now = max(w.now, end)
}
