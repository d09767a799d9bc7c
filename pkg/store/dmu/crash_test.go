//go:build caskzfs

package dmu_test

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cask-storage/cask/internal/sys/diskkey/diskkeytest"
	"github.com/cask-storage/cask/internal/sys/seedtest"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/store/dmu"
	"github.com/cask-storage/cask/pkg/store/storetest"
)

const (
	crashGrowth = 8 << 20
	crashEnv    = "DMU_TEST_CRASH"
)

// load is what a victim does.
type load struct {
	size    uint64
	unmaps  int // it keeps one of so many unmaps
	special int // one of so many operations is about a snapshot, and one is a resize
	flushes int // of 150 batches
	table   int // bytes; 0: the default
	// encrypted and deduplicated describe the extent.
	encrypted, deduplicated bool
}

var loads = map[string]load{
	"mixed":        {size: 160 << 20, unmaps: 1, special: 150, flushes: 15},                   // some unmaps take more than one transaction
	"commits":      {size: 24 << 20, unmaps: 100, special: 600, flushes: 90},                  // nearly all is in the journal
	"spills":       {size: 24 << 20, unmaps: 100, special: 600, flushes: 6, table: 640 << 10}, // most tables are full before a flush comes
	"encrypted":    {size: 24 << 20, unmaps: 20, special: 300, flushes: 30, table: 640 << 10, encrypted: true},
	"deduplicated": {size: 24 << 20, unmaps: 20, special: 150, flushes: 30, deduplicated: true},
}

func (l load) configure(o *dmu.Options) {
	if l.encrypted {
		o.Keys = diskkeytest.Ring("a")
	}
	if l.deduplicated {
		deduplicate(o)
	}
}

// generator returns the operations after from.
func (l load) generator(seed int64, from store.Info, live []history.Seq) func() store.Op {
	g := &storetest.Gen{Rng: rand.New(rand.NewSource(seed)), Size: from.Size, Seq: from.Mark, Snapshots: l.special, Live: live,
		Grows: l.special, MaxSize: l.size + crashGrowth}
	return func() store.Op {
		for {
			if o := g.Op(); o.Kind != store.Unmap || g.Rng.Intn(l.unmaps) == 0 {
				if l.deduplicated && o.Seq%4 != 0 {
					repeatRecord(o)
				}
				return o
			}
		}
	}
}

// repeated is the content of many records of a deduplicated load.
var repeated = sync.OnceValue(func() []byte {
	b := make([]byte, dedupRecord)
	rand.New(rand.NewSource(1)).Read(b)
	return b
})

func repeatRecord(o store.Op) {
	for done := 0; done < len(o.Data); {
		done += copy(o.Data[done:], repeated()[(o.Extent.Off+uint64(done))%dedupRecord:])
	}
}

// victim applies random operations to the store until it is killed. It prints how far it got:
// "m" is the mark that it found, "f" the mark that was flushed last.
func victim(arg string) {
	name, arg, _ := strings.Cut(arg, "|")
	path, pool, seed := split3(arg)
	l := loads[name]
	n, err := strconv.ParseInt(seed, 10, 64)
	if err != nil {
		victimFails(err)
	}
	if path := os.Getenv(undoEnv); path != "" {
		keepUndoLog(path)
	}
	if l.table > 0 {
		dmu.SetTableSize(l.table)
	}
	engines := []dmu.IO{dmu.IOAuto, dmu.IOAIO, dmu.IOThreads}
	o := dmu.Options{Path: path, Pool: pool, HostID: uint32(n) | 1, IO: engines[uint64(n)%3]}
	l.configure(&o)
	s, err := dmu.Open(o)
	if err != nil {
		victimFails(err)
	}
	start := s.Info().Mark
	fmt.Printf("m %d\n", start)
	next, choose := l.generator(n, s.Info(), seqs(s.Snapshots())), rand.New(rand.NewSource(n+1))
	for {
		ops := make([]store.Op, 1+choose.Intn(6))
		for i := range ops {
			ops[i] = next()
		}
		if err := s.Apply(ops); err != nil {
			victimFails(err)
		}
		for i := range ops {
			ops[i].Own.Free() // the memory is used again as soon as the store releases it
		}
		mark := s.Info().Mark
		var err error
		switch k := choose.Intn(150); {
		case k == 0:
			err = s.SetMeta([]byte(fmt.Sprint(mark)))
		case k == 1:
			_, err = s.Changed(mark / 2)
		case k < l.flushes:
			err = s.Flush()
		default:
			continue
		}
		if err != nil {
			victimFails(err)
		}
		fmt.Printf("f %d\n", mark) // Changed makes everything stable, too
	}
}

func victimFails(err error) {
	fmt.Printf("e %v\n", err)
	os.Exit(1)
}

func split3(s string) (a, b, c string) {
	f := strings.Split(s, "|")
	return f[0], f[1], f[2]
}

func seqs(snaps []store.SnapshotInfo) (out []history.Seq) {
	for _, x := range snaps {
		out = append(out, x.Seq)
	}
	return out
}

// crasher compares a store with a model, through all its crashes.
type crasher struct {
	t       *testing.T
	o       dmu.Options
	load    string
	rng     *rand.Rand
	content []byte // at mark
	mark    history.Seq
	flushed history.Seq // at least this mark must survive
	seed    int64       // of the operations after mark
	old     []byte      // an earlier state, to check Changed
	oldMark history.Seq
	life    int           // the longest life of a victim, ms
	undo    string        // what a loss of power could undo; empty: there is no undo log
	live    []history.Seq // snapshots, in the generator's order
	sums    map[history.Seq][sha256.Size]byte
}

// note keeps track of the snapshots.
func (c *crasher) note(o store.Op) {
	switch o.Kind {
	case store.Snapshot:
		c.live = append(c.live, o.Seq)
		c.sums[o.Seq] = sha256.Sum256(c.content)
	case store.DropSnapshot:
		i := slices.Index(c.live, o.Base)
		c.live = slices.Delete(c.live, i, i+1)
		delete(c.sums, o.Base)
	}
}

// checkSnapshots checks that the snapshots are those of the prefix, with their content.
func (c *crasher) checkSnapshots(s store.Store) {
	c.t.Helper()
	got := s.Snapshots()
	if !slices.Equal(seqs(got), c.live) {
		c.t.Fatalf("snapshots %v at mark %d, want %v", got, c.mark, c.live)
	}
	for _, x := range got {
		if sha256.Sum256(storetest.SnapshotContent(c.t, s, x)) != c.sums[x.Seq] {
			c.t.Fatalf("snapshot %v at mark %d has not the content it was taken of", x, c.mark)
		}
	}
}

// advance moves the model to mark, which must be the result of a prefix.
func (c *crasher) advance(mark history.Seq) {
	c.t.Helper()
	if mark < c.flushed {
		c.t.Fatalf("mark %d after the crash, %d was flushed", mark, c.flushed)
	}
	next := loads[c.load].generator(c.seed, store.Info{Mark: c.mark, Size: uint64(len(c.content))}, slices.Clone(c.live))
	for c.mark < mark {
		o := next()
		switch o.Kind {
		case store.Write:
			copy(c.content[o.Extent.Off:o.Extent.End()], o.Data)
		case store.Unmap:
			clear(c.content[o.Extent.Off:o.Extent.End()])
		default:
			c.content = storetest.Resized(c.content, &o)
		}
		c.note(o)
		c.mark = o.Seq
	}
	if c.mark != mark {
		c.t.Fatalf("mark %d after the crash is not that of an operation, the next is %d", mark, c.mark)
	}
}

// run starts a victim, reads what it prints, and kills it after a random time. That time counts from
// the victim's first flush, so a busy machine does not end all victims before they write. If early
// is set it counts from the start, and may end during the replay.
func (c *crasher) run(early bool) {
	c.t.Helper()
	seed := c.rng.Int63()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%s|%s|%s|%d", crashEnv, c.load, c.o.Path, c.o.Pool, seed), undoEnv+"="+c.undo)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		c.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	life := time.Duration(c.rng.Intn(c.life)) * time.Millisecond
	timer, timed := time.AfterFunc(2*time.Minute, func() { _ = cmd.Process.Kill() }), false
	defer timer.Stop()
	startTimer := sync.OnceFunc(func() { timed = timer.Reset(life) })
	if early {
		startTimer()
	}
	c.listen(out, seed, startTimer)
	err = cmd.Wait()
	if how, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); !ok || how.Signal() != syscall.SIGKILL || !timed {
		c.t.Fatalf("the victim hangs or has ended by itself: %v", err)
	}
}

func (c *crasher) listen(out io.Reader, seed int64, onFlush func()) {
	c.t.Helper()
	for lines := bufio.NewScanner(out); lines.Scan(); {
		what, text, _ := strings.Cut(lines.Text(), " ")
		n, err := strconv.ParseUint(text, 10, 64)
		if what == "e" || err != nil {
			c.t.Fatalf("the victim says: %s", lines.Text())
		}
		if what == "m" {
			c.advance(history.Seq(n))
			c.seed = seed
		} else {
			onFlush()
		}
		c.flushed = history.Seq(n)
	}
}

// check opens the store and compares everything with the model.
func (c *crasher) check() {
	c.t.Helper()
	s := open(c.t, c.o)
	found := s.Info().Mark
	c.advance(found)
	c.flushed = found
	if size := s.Info().Size; size != uint64(len(c.content)) {
		c.t.Fatalf("size at mark %d is %d, want %d", found, size, len(c.content))
	}
	if at := storetest.FirstDiff(storetest.Content(c.t, s), c.content); at >= 0 {
		c.t.Fatalf("content at mark %d differs from the model first at byte %d", found, at)
	}
	c.checkSnapshots(s)
	ext, err := s.Changed(c.oldMark)
	if err != nil {
		c.t.Fatal(err)
	}
	if off, ok := storetest.Covers(ext, c.old, c.content); !ok {
		c.t.Fatalf("changed from %d to %d lacks byte %d", c.oldMark, c.mark, off)
	}
	if c.rng.Intn(3) == 0 {
		c.old, c.oldMark = append([]byte(nil), c.content...), c.mark
	}
	if err := s.Close(); err != nil {
		c.t.Fatal(err)
	}
}

// TestKill9 kills the process at random times. The store then has the result of a prefix of
// the operations, with at least all that were flushed, and the mark says which prefix.
// DMU_TEST_CRASH_ROUNDS sets the number of rounds.
func TestKill9(t *testing.T) { eachLoad(t, func(c *crasher) { c.rounds(10, func() {}) }) }

func eachLoad(t *testing.T, f func(*crasher)) {
	t.Parallel()
	for name := range loads {
		t.Run(name, func(t *testing.T) {
			if runInChild(t) {
				return
			}
			f(newCrasher(t, name))
		})
	}
}

func newCrasher(t *testing.T, load string) *crasher {
	size := loads[load].size
	seed := seedtest.MixWithName(t)
	c := &crasher{t: t, load: load, life: 500, o: extent(t, size), rng: rand.New(rand.NewSource(seed)),
		content: make([]byte, size), old: make([]byte, size), sums: map[history.Seq][sha256.Size]byte{}}
	loads[load].configure(&c.o)
	if c.rng.Intn(2) == 0 { // large enough for the log to have a metaslab of its own
		if err := os.Truncate(c.o.Path, 1344*mib); err != nil {
			t.Fatal(err)
		}
	}
	if err := create(t, c.o).Close(); err != nil {
		t.Fatal(err)
	}
	return c
}

// rounds crashes the store n times, and calls after each time.
func (c *crasher) rounds(n int, after func()) {
	t := c.t
	t.Helper()
	if rounds, err := strconv.Atoi(os.Getenv("DMU_TEST_CRASH_ROUNDS")); err == nil {
		n = rounds
	} else if testing.Short() {
		n /= 2
	}
	for round := range n {
		c.run(round%4 == 1)
		after()
		if round == n-1 || c.rng.Intn(3) > 0 {
			c.check()
		}
	}
	t.Logf("mark %d and %d resizes after %d rounds", c.mark, (uint64(len(c.content))-loads[c.load].size)/storetest.GrowStep, n)
	if out := zdb(t, c.o, "-bcc", c.o.Pool); !bytes.Contains(out, []byte("No leaks")) {
		t.Errorf("zdb -bcc: %s", out)
	}
	out := zdb(t, c.o, "-d", c.o.Pool)
	for _, seq := range c.live {
		if !bytes.Contains(out, fmt.Appendf(nil, "@s-%d ", seq)) {
			t.Errorf("snapshot %d is not among what zdb shows: %s", seq, out)
		}
	}
	if n := bytes.Count(out, []byte("@")); n != len(c.live) {
		t.Errorf("%d snapshots, want %d: %s", n, len(c.live), out)
	}
}
