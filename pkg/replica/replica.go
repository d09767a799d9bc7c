package replica

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/cask-storage/cask/internal/sys/logs"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/internal/latency"
	"github.com/cask-storage/cask/pkg/internal/mutant"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/replication/peer"
	"github.com/cask-storage/cask/pkg/store"
)

// Identity names a replica: a copy of a volume.
type Identity struct {
	Volume  string
	Replica string
}

// Backing creates and opens the store. Open fails with store.ErrNotFound when the store
// was never created, and with ErrMissing when it was created and has disappeared.
type Backing interface {
	Open() (store.Store, error)
	Create(size uint64) (store.Store, error)
}

// ErrMissing is the class of an extent that was created and has disappeared.
var ErrMissing = errors.New("extent has disappeared")

// Turns limits how many replicas of a node are rebuilt at once. Take does not block.
// release may be called once.
type Turns interface {
	Take() (release func(), ok bool, err error)
}

// ConnID identifies a connection. It is never reused.
type ConnID uint64

// Config is what a Core needs.
type Config struct {
	Identity
	Backing Backing
	// Run executes work that may block. It may return before the work has ended.
	Run func(func())
	// Soon is called when there are acknowledged operations that CatchUp must apply,
	// on another goroutine. If now is true, a flush is likely to follow, so CatchUp
	// should be called at once. Without Soon, operations are applied before they are
	// acknowledged.
	Soon func(now bool)
	// Peers may be nil. Then the content for rebuilds comes from the target.
	Peers Peers
	// Keys authenticate a Server and its target, and replicas among each other.
	Keys peer.Keys
	// Turns may be nil: no limit.
	Turns Turns
	// Grow makes the store's extent large enough for a volume of size bytes. nil: it
	// always is.
	Grow func(s store.Store, size uint64) error
	// GrowForSnapshot makes the extent large enough to keep so many bytes besides the
	// volume, as it is. nil: it always is.
	GrowForSnapshot func(s store.Store, kept uint64) error
	// Release gives back the room that a volume of size bytes does not need, except for kept
	// bytes. Only a Server calls it. nil: all room stays.
	Release func(size, kept uint64) (Reservation, error)
	// WaitsForSpace reports whether the store's writes wait for space in their file system. It
	// must not block. nil: they never do.
	WaitsForSpace func() bool

	Scrub ScrubConfig
	Log   *slog.Logger
	// Logf takes the lines of the log when Log is nil.
	//
	// Deprecated: set Log.
	Logf func(format string, args ...any)
	// TailBytes and TailOps limit the tail. 0: the constants of that name.
	TailBytes, TailOps int
}

// logger returns the log, whose lines name the replica.
func (c *Config) logger() *slog.Logger {
	return logs.Of(c.Log, c.Logf).With("volume", c.Volume, "replica", c.Replica)
}

// Core is a replica's state and rules.
type Core struct {
	cfg     Config
	log     *slog.Logger
	store   store.Store // nil when Blank or Failed
	rec     record
	tail    tail
	kept    *kept    // the state before the rebuild; nil: none is kept
	restore *restore // the return to it that is under way
	pulls   int      // under way
	turn    func()   // releases the turn to be rebuilt; nil: none is held
	fail    replication.Code
	text    string

	latencies *latency.Histograms // nil without a Server
	releases  releases
	broke     chan struct{} // closed when broken is set

	mu         sync.Mutex  // guards what is used outside Handle
	current    ConnID      // the only connection that is obeyed
	room       uint64      // the extent is known to have room for a volume of this size
	spare      uint64      // and besides it for so many bytes that snapshots keep
	applied    history.Seq // last operation that the store has
	latest     history.Seq // last operation that was acknowledged or is being applied; reads may show it
	pending    pending     // operations between the two
	stable     stableAnswer
	broken     error     // failure that was found outside Handle
	reply      Reply     // of current
	lost       block.Set // copy of rec.Lost
	losses     int       // how often lost grew
	damage     block.Set // known to be unreadable, with lost
	unreported block.Set // lost by the batch that is being applied
	lostIn     []lostIn  // copy of rec.LostIn
	suspects   block.Set // snapshots may be damaged there
	frozen     *frozen
}

// Open opens the replica's store. If that fails, the Core still works: it tells each
// target the reason.
func Open(cfg Config) *Core {
	c := &Core{cfg: cfg, log: cfg.logger(), tail: newTail(cfg), broke: make(chan struct{})}
	c.rec = record{Volume: cfg.Volume, Replica: cfg.Replica}
	s, err := cfg.Backing.Open()
	if errors.Is(err, store.ErrNotFound) {
		return c
	}
	if err == nil {
		err = c.resume(s)
	}
	if err != nil {
		c.setFailed(err)
	}
	return c
}

// resume continues with an existing store.
func (c *Core) resume(s store.Store) error {
	meta := s.Meta()
	if meta == nil {
		// A crash interrupted Format before the first record was stored. There is no
		// content yet.
		c.store, c.rec.Membership = s, replication.Fresh
		return c.persist()
	}
	rec, err := unmarshalRecord(meta, c.cfg.Identity)
	if err != nil {
		return errors.Join(err, s.Close())
	}
	c.store, c.rec, c.lost, c.damage, c.lostIn = s, rec, rec.Lost, rec.Lost, rec.LostIn
	c.setApplied(s.Info().Mark)
	c.limitHorizon()
	c.forgetSnapshots()
	if err := c.openKept(); err != nil {
		return fmt.Errorf("open the state that was kept during a rebuild: %w", err)
	}
	if err := c.takeLost(); err != nil {
		return err
	}
	if rec.Running && rec.Membership == replication.Member && !mutant.On(mutant.UncleanUnseen) {
		c.rec.Suspect = true
	}
	return c.persist()
}

// persist stores the record. Afterwards it is stable, with everything that was applied.
func (c *Core) persist() error {
	if c.store == nil {
		return nil
	}
	c.rec.Running = true
	b, err := c.rec.marshal()
	if err != nil {
		return err
	}
	return c.store.SetMeta(b)
}

// Close ends the replica cleanly: everything that it has acknowledged is stable.
func (c *Core) Close() error {
	if !mutant.On(mutant.AheadDropped) {
		c.applyPending()
	}
	c.endTurn()
	if c.store == nil {
		return nil
	}
	s := c.store // its Close releases what is frozen
	c.store = nil
	c.rec.Running = false
	b, err := c.rec.marshal()
	if err == nil && c.fail == replication.OK {
		err = s.SetMeta(b)
	}
	c.mu.Lock()
	err = errors.Join(c.pending.err, err)
	c.mu.Unlock()
	return errors.Join(err, s.Close())
}

// Err returns why the replica has failed and must be restarted. It returns nil while the
// replica works, and when it has no store yet.
func (c *Core) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.broken
}

// Current reports whether conn is the connection that is obeyed.
func (c *Core) Current(conn ConnID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current == conn
}

// setFailed records why the store cannot be used.
func (c *Core) setFailed(err error) {
	c.dropKeptForSpace(err)
	c.rec.Membership = replication.Failed
	c.fail, c.text = codeOf(err), err.Error()
	c.failLater(err)
	c.mu.Lock()
	c.broken = err // replaces an earlier one
	c.mu.Unlock()
	c.log.Error("replica failed", "err", err)
}

// codeOf maps the store's error classes to codes. It is the only place that does.
func codeOf(err error) replication.Code {
	for _, x := range []struct {
		err  error
		code replication.Code
	}{
		{store.ErrKey, replication.ErrKey},
		{ErrMissing, replication.ErrMissing},
		{errForeign, replication.ErrForeign},
		{store.ErrFormat, replication.ErrForeign},
		{store.ErrTruncated, replication.ErrShort},
		{store.ErrInUse, replication.ErrBusy},
		{store.ErrNoSpace, replication.ErrNoSpace},
		{store.ErrCorrupt, replication.ErrMedium},
	} {
		if errors.Is(err, x.err) {
			return x.code
		}
	}
	return replication.ErrIO
}

// state describes the replica in a State message.
func (c *Core) state() replication.Message {
	m := replication.Message{
		Type: replication.State, Kind: uint8(c.rec.Membership), Code: c.fail, Text: c.text,
		Volume: c.cfg.Volume, Replica: c.cfg.Replica,
		Promised: c.rec.Promised, Seq: c.applied, Base: c.rec.Base,
		Tail: c.tail.first(c.applied + 1),
	}
	if c.rec.Suspect {
		m.Flags |= replication.FlagSuspect
	}
	if _, describes := c.store.(store.Describer); describes {
		m.Flags |= replication.FlagDescribes
	}
	m.History = c.rec.History.At(m.Seq)
	switch c.rec.Membership {
	case replication.Member:
		m.Epoch = c.rec.Begun
		if mutant.On(mutant.BegunAdopted) {
			m.Epoch = c.rec.History.Last()
		}
	case replication.Rebuilding:
		c.describeRebuild(&m)
	}
	if c.store != nil {
		m.Size = c.store.Info().Size
	}
	return m
}

func (c *Core) String() string {
	return fmt.Sprintf("%s/%s %v seq=%d promised=%d", c.cfg.Volume, c.cfg.Replica, c.rec.Membership, c.latestSeq(), c.rec.Promised)
}

// Describe returns the State message that a target would get.
func (c *Core) Describe() replication.Message { return c.state() }
