package target

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/store"
	"github.com/cask-storage/cask/pkg/volume"
)

// Snapshot describes a snapshot. Seq identifies it in the history that the volume had in
// Epoch. After a loss of acknowledged writes another one can get the same Seq.
type Snapshot struct {
	store.SnapshotInfo
	Epoch history.Epoch
}

// ErrTooManySnapshots is returned when the volume has store.MaxSnapshots.
var ErrTooManySnapshots = fmt.Errorf("the volume has %d snapshots, which is the maximum", store.MaxSnapshots)

// TakeSnapshot takes the snapshot name, unless there is one of that name, and describes it.
// It is stable when TakeSnapshot returns. The error is of class block.ErrNoSpace when a
// replica has no room to keep the content.
func (t *Target) TakeSnapshot(ctx context.Context, name string) (Snapshot, error) {
	return t.snapshot(ctx, volume.Request{Op: volume.OpSnapshot, Name: name})
}

// PrepareSnapshot has the replicas make room, so that a snapshot right after it is quick. Its
// errors are those of TakeSnapshot.
func (t *Target) PrepareSnapshot(ctx context.Context) error {
	all, err := t.Snapshots(ctx)
	if err != nil {
		return err
	}
	if len(all) >= store.MaxSnapshots {
		return ErrTooManySnapshots
	}
	_, err = t.do(ctx, volume.Request{Op: volume.OpPrepare})
	return err
}

// TakeTogether takes a snapshot of a group, under a name that was never used. Writes wait
// while others runs. It returns when the writes of all other volumes of the group wait too.
func (t *Target) TakeTogether(ctx context.Context, name string, others func(context.Context) error) (Snapshot, error) {
	if _, err := t.do(ctx, volume.Request{Op: volume.OpHold, Name: name}); err != nil {
		return Snapshot{}, err
	}
	holding, cancel := context.WithTimeout(ctx, time.Duration(volume.HoldTime))
	defer cancel()
	if err := others(holding); err != nil {
		_, _ = t.do(holding, volume.Request{Op: volume.OpRelease, Name: name}) // or the hold ends by itself
		return Snapshot{}, err
	}
	return t.snapshot(ctx, volume.Request{Op: volume.OpSnapshot, Name: name, Held: true})
}

func (t *Target) snapshot(ctx context.Context, r volume.Request) (Snapshot, error) {
	name := r.Name
	if err := store.CheckName(name); err != nil {
		return Snapshot{}, err
	}
	if _, err := t.do(ctx, r); err != nil {
		return Snapshot{}, fmt.Errorf("take snapshot %s: %w", name, err)
	}
	all, err := t.Snapshots(ctx)
	if err != nil {
		return Snapshot{}, err
	}
	i := slices.IndexFunc(all, func(s Snapshot) bool { return s.Name == name })
	if i < 0 {
		return Snapshot{}, ErrTooManySnapshots
	}
	return all[i], nil
}

// DropSnapshot drops the snapshot name, if it exists. After nil, no crash brings it back. Its
// space is free a little later.
func (t *Target) DropSnapshot(ctx context.Context, name string) error {
	session, err := t.recovered(ctx)
	if err != nil {
		return err
	}
	all, err := t.Snapshots(ctx)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(all, func(s Snapshot) bool { return s.Name == name }); i >= 0 {
		_, err = t.do(ctx, volume.Request{Op: volume.OpDropSnapshot, Base: all[i].Seq})
	} else {
		err = t.flushSession(ctx, session) // an earlier call may have given up before its drop was stable
	}
	if err != nil {
		return fmt.Errorf("drop snapshot %s: %w", name, err)
	}
	return nil
}

// flushSession makes stable what was acknowledged in a session. It fails if that may be lost.
func (t *Target) flushSession(ctx context.Context, session history.Epoch) error {
	flush, err := t.do(ctx, volume.Request{Op: block.OpFlush})
	if err == nil && flush.Session != session {
		return block.ErrSessionOver
	}
	return err
}

// Snapshots lists the snapshots, in the order in which they were taken.
func (t *Target) Snapshots(ctx context.Context) ([]Snapshot, error) {
	var epoch history.Epoch
	r, err := t.do(ctx, volume.Request{Op: volume.OpListSnapshots}, func() { epoch = t.core.Epoch() })
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	out := make([]Snapshot, 0, len(r.Snapshots))
	for _, s := range r.Snapshots {
		out = append(out, Snapshot{s, epoch})
	}
	return out, nil
}

// do has the core do a request that no host has sent. When it is done, the loop calls then.
// When ctx ends, a request that has begun is still done.
func (t *Target) do(ctx context.Context, r volume.Request, then ...func()) (*volume.Request, error) {
	done := make(chan error, 1)
	q := &request{Request: r, answer: func(err error) {
		for _, f := range then {
			f()
		}
		done <- err
	}}
	q.Owner = q
	var err error
	if q.Session, err = t.recovered(ctx); err != nil {
		return nil, err
	}
	if !t.post(func() { t.core.Submit(t.now(), &q.Request) }) {
		return nil, block.ErrClosed
	}
	select {
	case err := <-done:
		return &q.Request, err
	case <-ctx.Done():
		t.post(func() { t.core.GiveUp(&q.Request) })
		return nil, context.Cause(ctx)
	}
}

// recovered waits until the core takes requests, and returns the session that they are of.
func (t *Target) recovered(ctx context.Context) (history.Epoch, error) {
	for {
		session, known, changed := t.Session()
		if known {
			return session, nil
		}
		select {
		case <-changed:
		case <-t.ended:
			return 0, block.ErrClosed
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
}

// ReadSnapshot fills p from byte off of the snapshot that operation seq took. The error is of
// class volume.ErrNoSnapshot when there is none. p has at most replication.MaxData bytes.
func (t *Target) ReadSnapshot(ctx context.Context, seq history.Seq, p []byte, off uint64) error {
	if seq == 0 { // for the core, that is the volume itself
		return volume.ErrNoSnapshot
	}
	r, err := t.do(ctx, volume.Request{Op: block.OpRead, Base: seq, Extent: block.Extent{Off: off, Len: uint64(len(p))}})
	if err != nil {
		return err
	}
	scatter([][]byte{p}, r.Bufs)
	r.Own.Free()
	return nil
}

// Changed lists the records that changed in a span, from byte from on. With Since 0 these are
// all that were ever written; with Snapshot 0 the span ends now. It may list more, never less.
func (t *Target) Changed(ctx context.Context, in store.Span, from uint64) (volume.Page, error) {
	r, err := t.do(ctx, volume.Request{Op: volume.OpChanged, Since: in.Since, Base: in.Snapshot, Extent: block.Extent{Off: from}})
	if err != nil {
		return volume.Page{}, err
	}
	return r.Changed, nil
}
