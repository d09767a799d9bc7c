// Package freezer is a node's part in a snapshot: it freezes the file system when the target
// asks for it, and thaws it when the snapshot has ended. authority/kube has the steps.
//
//	what fails                        what happens
//	--------------------------------  ------------------------------------------
//	the freeze, or this process       the snapshot is taken without it
//	the target, or the API server     the file system is thawed after 10 seconds
//	this process, while it is frozen  the next one thaws it (csi/node)
//
// # Concurrency
//
// Start owns a goroutine for each snapshot under way, which is one for each volume.
package freezer

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

const (
	maxFreeze     = 10 * time.Second // that a file system stays frozen
	retryInterval = 2 * time.Second  // after the watch has ended
)

// Freezer serves the Snapshots of one node.
type Freezer struct {
	Client client.WithWatch
	Node   string
	// WhileFrozen calls do while the volume's file system is frozen, if it has one.
	WhileFrozen func(ctx context.Context, volume string, do func()) error
	Log         *slog.Logger
}

// Start runs until ctx ends, and returns when everything is thawed.
func (f Freezer) Start(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		if err := f.follow(ctx, &wg); err != nil && ctx.Err() == nil {
			f.Log.Warn("no file system is frozen for a snapshot until the API server answers", "err", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(retryInterval):
		}
	}
}

// errTaken ends a freeze that has served its purpose.
var errTaken = errors.New("the snapshot is taken")

// follow returns when the watch ends. A watch from version 0 begins with all that the API server's
// cache has. Without a version the server would wait for the cache to be current, which fails
// with an etcd that does not report its progress, such as 3.4.16.
func (f Freezer) follow(ctx context.Context, wg *sync.WaitGroup) error {
	w, err := f.Client.Watch(ctx, &v1alpha1.SnapshotList{}, client.MatchingLabels{v1alpha1.LabelFreeze: v1alpha1.NodeLabel(f.Node)},
		&client.ListOptions{Raw: &metav1.ListOptions{ResourceVersion: "0"}})
	if err != nil {
		return err
	}
	watching, stop := context.WithCancel(ctx)
	defer stop()
	context.AfterFunc(watching, w.Stop)
	underWay := map[types.UID]context.CancelCauseFunc{}
	for e := range w.ResultChan() {
		s, is := e.Object.(*v1alpha1.Snapshot)
		if !is {
			return apierrors.FromObject(e.Object)
		}
		over := e.Type == watch.Deleted || s.DeletionTimestamp != nil || s.Status.Step == v1alpha1.StepEnded
		switch end := underWay[s.UID]; {
		case end != nil && over:
			if s.Taken() {
				end(errTaken)
			}
			end(nil)
			delete(underWay, s.UID)
		case !over && s.Status.Step == v1alpha1.StepFreezing:
			if end != nil { // the object was edited, so the answer to its older version is refused
				end(nil)
			}
			needed, end := context.WithCancelCause(watching)
			underWay[s.UID] = end
			wg.Go(func() { f.freeze(ctx, needed, s) }) // ends with needed
		}
	}
	return nil
}

// freeze answers the target, and keeps the file system frozen until needed ends. The answer
// carries the version of the question, so it fails if the target has not waited.
func (f Freezer) freeze(ctx, needed context.Context, s *v1alpha1.Snapshot) {
	s.Status.Step = v1alpha1.StepQuiet
	var outcome error // of the time in which it was frozen
	err := f.WhileFrozen(needed, s.Spec.Volume, func() {
		frozen, cancel := context.WithTimeout(needed, maxFreeze)
		defer cancel()
		answering, stop := context.WithTimeout(ctx, maxFreeze) // the snapshot can end before the call does
		defer stop()
		if outcome = f.Client.Status().Update(answering, s); outcome == nil {
			<-frozen.Done()
			outcome = context.Cause(frozen)
		}
	})
	switch {
	case outcome == nil:
		outcome = f.Client.Status().Update(ctx, s)
	case errors.Is(outcome, errTaken):
		outcome = f.Client.Status().Patch(ctx, s, client.RawPatch(types.MergePatchType, []byte(`{"status":{"frozen":true}}`)))
	}
	if err := errors.Join(err, outcome); err != nil {
		f.Log.Warn("the snapshot may lack files that were not synced", "volume", s.Spec.Volume, "snapshot", s.Name, "err", err)
	}
}
