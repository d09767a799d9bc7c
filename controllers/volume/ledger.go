package volume

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// ledgerPatience is how long a decision waits for the watch of Volumes.
const ledgerPatience = 5 * time.Second

// ledger keeps the tally of all Volumes, from the events of their watch. The watch may lag, and a
// decision that misses an earlier one would give the same room or turn away twice. So catchUp
// waits for the writes that matter:
//
//	what may be missing                        how it is found
//	-----------------------------------------  --------------------------------------------
//	a write of this operator                   expect has noted its version.
//	a write whose answer was lost              The versions of all Volumes are listed from
//	a write of the previous leader             the API server, once.
//	a version that the watch has skipped       The wait ends with an error, and the next one
//	                                           begins with such a list.
//
// The zero value is ready. Callers of catchUp, expect and distrust exclude each other.
type ledger struct {
	mu      sync.Mutex
	volumes map[types.UID]*v1alpha1.Volume // the cache's own: read only
	sum     tally
	line    line
	awaited map[types.UID]string // resource versions; nil when they must be listed

	releases map[Location]time.Time // see reclaim.go
}

// handleEvents keeps the ledger current. It requests no pass.
func (l *ledger) handleEvents() handler.EventHandler {
	return handler.Funcs{
		CreateFunc: func(_ context.Context, e event.CreateEvent, _ queue) { l.record(e.Object) },
		UpdateFunc: func(_ context.Context, e event.UpdateEvent, _ queue) {
			if e.ObjectOld.GetUID() != e.ObjectNew.GetUID() { // created again while the watch was down
				l.remove(e.ObjectOld.GetUID())
			}
			l.record(e.ObjectNew)
		},
		DeleteFunc: func(_ context.Context, e event.DeleteEvent, _ queue) { l.remove(e.Object.GetUID()) },
	}
}

func (l *ledger) record(o client.Object) {
	v, ok := o.(*v1alpha1.Volume)
	if !ok {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.volumes == nil {
		l.volumes = map[types.UID]*v1alpha1.Volume{}
	}
	if old := l.volumes[v.UID]; old != nil {
		l.sum.count(old, -1)
	}
	l.volumes[v.UID] = v
	l.sum.count(v, 1)
	l.noteReleasesLocked(v)
	if l.hasLocked(v.UID, l.awaited[v.UID]) {
		delete(l.awaited, v.UID)
	}
}

func (l *ledger) remove(uid types.UID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if old := l.volumes[uid]; old != nil {
		l.sum.count(old, -1)
		l.noteReleasesLocked(old)
	}
	delete(l.volumes, uid)
	delete(l.awaited, uid)
}

// hasLocked reports whether the ledger has this version of a Volume, or a later one.
func (l *ledger) hasLocked(uid types.UID, version string) bool {
	v := l.volumes[uid]
	if v == nil {
		return false
	}
	order, err := resourceversion.CompareResourceVersion(v.ResourceVersion, version)
	return v.ResourceVersion == version || err == nil && order > 0
}

// expect makes catchUp wait for this version of a Volume.
func (l *ledger) expect(v metav1.Object) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.awaited != nil && !l.hasLocked(v.GetUID(), v.GetResourceVersion()) {
		l.awaited[v.GetUID()] = v.GetResourceVersion()
	}
}

// distrust makes catchUp ask the API server.
func (l *ledger) distrust() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awaited = nil
}

// catchUp returns when the ledger has every placement and turn that was decided so far.
func (l *ledger) catchUp(ctx context.Context, api client.Reader) error {
	err := l.expectAll(ctx, api)
	if err == nil {
		err = wait.PollUntilContextTimeout(ctx, 2*time.Millisecond, ledgerPatience, true, func(context.Context) (bool, error) {
			l.mu.Lock()
			defer l.mu.Unlock()
			return len(l.awaited) == 0, nil
		})
	}
	if err != nil {
		l.distrust()
		return fmt.Errorf("wait for the newest Volumes: %w", err)
	}
	return nil
}

// expectAll lists the versions of all Volumes, unless those to wait for are known.
func (l *ledger) expectAll(ctx context.Context, api client.Reader) error {
	l.mu.Lock()
	known := l.awaited != nil
	if !known {
		l.awaited = map[types.UID]string{}
	}
	l.mu.Unlock()
	if known {
		return nil
	}
	var all metav1.PartialObjectMetadataList
	all.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("VolumeList"))
	if err := api.List(ctx, &all); err != nil {
		return err
	}
	for i := range all.Items {
		l.expect(&all.Items[i])
	}
	return nil
}

// readTurns tells a pass which other volumes have their turn to be updated, to be awake or to start.
func (l *ledger) readTurns(s *State) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.Updating, s.neighbors.tasks = int(l.sum.turns), slices.Collect(maps.Values(l.sum.tasks))
	if len(s.Volume.Status.Replicas) == 0 {
		s.neighbors.starting = slices.Collect(maps.Values(l.sum.starting))
		s.neighbors.ahead = l.line.countAhead(newWaiter(s.Volume, nil))
	}
	if own := l.volumes[s.Volume.UID]; own != nil && holdsTurn(own) {
		s.Updating--
	}
}

// read calls f with the tally, which f must not keep.
func (l *ledger) read(f func(*tally)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(&l.sum)
}
