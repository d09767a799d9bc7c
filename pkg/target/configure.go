package target

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/block/origin"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/volume"
)

// Settings are what may change while a target runs.
type Settings struct {
	Layout volume.Layout
	Size   uint64 // bytes that the volume is to have; 0: what it has
	// Addresses are host:port of all replicas, also of those that are about to
	// leave: they vote until the record says otherwise.
	Addresses map[quorum.ReplicaID]string
	// Source is the snapshot that the volume is a copy of; zero: it began empty. Size has
	// room for its Head.
	Source Source
	// Verify names a comparison of the replicas that is asked for; empty: none is.
	Verify string
	// VerifySoon asks for the first comparison soon after the start. Configure ignores it.
	VerifySoon bool
	// Scrub asks the replicas that have not been scrubbed lately to do that now.
	Scrub bool
	// Repair is the repair that is asked for and has not ended; zero: none is.
	Repair volume.RepairRequest
	// Limits are for the process that serves hosts. Configure ignores them.
	Limits block.Limits
}

// Source is a snapshot of another volume, or a backup.
type Source struct {
	Volume   string
	Address  string // of the server of its snapshots, host:port
	Seq      history.Seq
	Size     uint64    // bytes
	From     time.Time // when copying begins
	ReadOnly bool      // hosts cannot change the copy
	// Backup is the ID of the backup, if the source is one. A mover serves it.
	Backup string
	// AcceptLoss lets damaged blocks become zeroes once no more bytes than that are left to copy.
	AcceptLoss uint64
}

// Head returns the bytes at the beginning of the volume that hosts do not see.
func (s Source) Head() uint64 {
	if s == (Source{}) {
		return 0
	}
	return origin.Head(s.Size)
}

// Equal reports whether two settings are the same.
func (s Settings) Equal(o Settings) bool {
	return s.Size == o.Size && s.Verify == o.Verify && s.VerifySoon == o.VerifySoon && s.Repair == o.Repair && s.Scrub == o.Scrub &&
		s.Limits == o.Limits && s.Source == o.Source && s.Layout.Equal(o.Layout) && maps.Equal(s.Addresses, o.Addresses)
}

// Configure has the target bring the volume to new settings, step by step. The
// target must have been made with a Layout.
func (t *Target) Configure(s Settings) {
	t.post(func() {
		t.core.Configure(t.now(), s.Layout)
		if s.Size != 0 {
			t.core.Resize(t.now(), s.Size)
		}
		t.perform()
		t.connect(s.Addresses)
		t.core.Verify(t.now(), s.Verify)
		t.core.Repair(t.now(), s.Repair)
		t.scrub.ask(s.Scrub)
	})
}

// SetDescription has the replicas keep a description of the volume in their extents.
func (t *Target) SetDescription(d volume.Description) {
	t.post(func() { t.core.Describe(t.now(), d) })
}

// connect makes the links those of the addresses.
func (t *Target) connect(addresses map[quorum.ReplicaID]string) {
	for id, l := range t.links {
		if addresses[id] != l.addr {
			l.stop()
			delete(t.links, id)
		}
	}
	for id, addr := range addresses {
		if t.links[id] != nil {
			continue
		}
		l := newLink(t, id, addr)
		ctx, stop := context.WithCancel(t.ctx)
		l.stop = stop
		t.links[id] = l
		t.dials.Go(func() { l.run(ctx) }) // ends with ctx, which is stopped above or ends with Run's
	}
}

// refuse sees to it that no later target uses a record that this one knows
// to be wrong: it is still this target's, and yet replicas have promised a
// higher epoch, or it was changed by hand.
func (t *Target) refuse(ctx context.Context) {
	if t.stopErr == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if errors.Is(t.stopErr, volume.ErrSuperseded) {
		old, err := t.cfg.Authority.Load(ctx)
		if err != nil {
			t.cfg.Log.Warn("cannot read the volume's record, so it is not marked as refused", "err", err)
			return
		}
		next, wrong := old.Refuse(t.cfg.Volume.Instance, t.stopErr)
		if !wrong {
			return
		}
		if err := t.cfg.Authority.CompareAndSwap(ctx, old, next); err != nil {
			t.cfg.Log.Warn("cannot mark the volume's record as refused", "err", err)
			return
		}
		t.stopErr = next.Check()
	}
	if errors.Is(t.stopErr, volume.ErrRecord) && t.cfg.Reporter != nil {
		s := Status{Epoch: uint64(t.core.Record().Epoch), Reason: ReasonRecordRefused, Message: t.stopErr.Error()}
		if err := t.cfg.Reporter.Report(ctx, s); err != nil {
			t.cfg.Log.Warn("cannot report the status", "err", err)
		}
	}
}

// exposureWindow is how long a Status remembers the exposure, so that it
// changes with the load and not with each write.
const exposureWindow = 10e9 // ns

// exposure is the highest order of magnitude of volume.Status.Exposed in this
// window and the one before.
type exposure struct {
	began     volume.Time
	last, now uint64
}

func (e *exposure) observe(now volume.Time, n uint64) uint64 {
	if now-e.began > exposureWindow {
		e.began, e.last, e.now = now, e.now, 0
	}
	magnitude := uint64(0)
	if n > 0 {
		for magnitude = 1; magnitude < n; {
			magnitude *= 10
		}
	}
	e.now = max(e.now, magnitude)
	return max(e.last, e.now)
}
