package volume

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/causes"
)

// Nodes and pools change all the time, and each new volume changes its pool. A change starts a
// pass only for the volumes whose decision can depend on it. They are found by an index.

type queue = workqueue.TypedRateLimitingInterface[reconcile.Request]

// The indexes of the cache.
const (
	indexVolume  = "volume"  // of Deployments, Services and pods: their label; of Snapshots: spec.volume
	indexConcern = "concern" // of Volumes: listConcerns
)

// Concerns without a name.
const (
	concernRoom     = "room"     // it waits for a place
	concernSearch   = "search"   // it waits until the pools have searched for its extents
	concernUnplaced = "unplaced" // it has no replicas, so its extents may be anywhere
)

func concernNode(name string) string   { return "node/" + name }
func concernPool(name string) string   { return "pool/" + name }
func concernSource(name string) string { return "source/" + name }

func addIndexes(ctx context.Context, to client.FieldIndexer) error {
	for _, kind := range []client.Object{&appsv1.Deployment{}, &corev1.Service{}, &corev1.Pod{}} {
		if err := to.IndexField(ctx, kind, indexVolume, volumeOfLabels); err != nil {
			return fmt.Errorf("index %T: %w", kind, err)
		}
	}
	return errors.Join(
		to.IndexField(ctx, &v1alpha1.Snapshot{}, indexVolume, volumeOfSnapshot),
		to.IndexField(ctx, &v1alpha1.Volume{}, indexConcern, listConcerns))
}

// volumeOfLabels leaves out the objects of a share. They have their own reconciler, and their pod
// is a user of the volume like any other.
func volumeOfLabels(o client.Object) []string {
	if o.GetLabels()[v1alpha1.LabelRole] == v1alpha1.RoleShare {
		return nil
	}
	return []string{o.GetLabels()[v1alpha1.LabelVolume]}
}

func volumeOfSnapshot(o client.Object) []string {
	if x, ok := o.(*v1alpha1.Snapshot); ok {
		return []string{x.Spec.Volume}
	}
	return nil
}

// listConcerns names what a Volume depends on, besides its own objects.
func listConcerns(o client.Object) []string {
	v, ok := o.(*v1alpha1.Volume)
	if !ok {
		return nil
	}
	concerns := []string{concernNode(v.Status.Target.Node)}
	for _, r := range v.Status.Replicas {
		concerns = append(concerns, concernNode(r.Node), concernPool(r.Pool))
	}
	isFalse := func(condition string) bool { return meta.IsStatusConditionFalse(v.Status.Conditions, condition) }
	if missesReplicas(v) || isFalse(v1alpha1.ConditionPlaced) || isFalse(v1alpha1.ConditionDrainable) {
		concerns = append(concerns, concernRoom)
	}
	if v.AwaitsSearch() {
		concerns = append(concerns, concernSearch)
	}
	if len(v.Status.Replicas) == 0 {
		concerns = append(concerns, concernUnplaced)
	}
	if v.Copying() && v.Status.Source != nil {
		concerns = append(concerns, concernSource(v.Status.Source.Volume))
	}
	return concerns
}

// listConcerned returns the cache's own Volumes that have one of the concerns: read only. A
// Volume is there once for each of them.
func listConcerned(ctx context.Context, cache client.Reader, concerns ...string) (all []v1alpha1.Volume, err error) {
	for _, concern := range concerns {
		var volumes v1alpha1.VolumeList
		if err := cache.List(ctx, &volumes, client.MatchingFields{indexConcern: concern}, client.UnsafeDisableDeepCopy); err != nil {
			return nil, fmt.Errorf("list the volumes of %s: %w", concern, err)
		}
		all = append(all, volumes.Items...)
	}
	return all, nil
}

// unindexed marks the reader that asks the API server.
type unindexed struct{ client.Reader }

// listVolumesNear returns at least the Volumes that may have an extent on a node: read only.
func listVolumesNear(ctx context.Context, from client.Reader, n *corev1.Node) ([]v1alpha1.Volume, error) {
	if n == nil {
		return nil, nil
	}
	if _, is := from.(unindexed); is {
		var all v1alpha1.VolumeList
		if err := from.List(ctx, &all); err != nil {
			return nil, fmt.Errorf("list volumes: %w", err)
		}
		return all.Items, nil
	}
	return listConcerned(ctx, from, concernNode(n.Name), concernUnplaced)
}

// affected describes the volumes that a change matters to.
type affected struct{ concerns, names []string }

func (r *Reconciler) listRequests(ctx context.Context, a affected) (requests []reconcile.Request) {
	volumes, err := listConcerned(ctx, r.Client, a.concerns...)
	if err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "list volumes")
	}
	for i := range volumes {
		a.names = append(a.names, volumes[i].Name)
	}
	for _, name := range a.names {
		requests = append(requests, reconcile.Request{NamespacedName: client.ObjectKey{Name: name}})
	}
	return requests
}

// handleChanges requests the passes that find names. An object that is created or deleted is
// compared with an empty one.
func handleChanges[T any](r *Reconciler, find func(before, after *T) affected) handler.EventHandler {
	enqueue := func(ctx context.Context, q queue, before, after any) {
		a, _ := before.(*T)
		b, _ := after.(*T)
		for _, request := range r.listRequests(ctx, find(a, b)) {
			q.Add(request)
		}
	}
	return handler.Funcs{
		CreateFunc: func(ctx context.Context, e event.CreateEvent, q queue) {
			if !e.IsInInitialList { // every volume has a pass at the start
				enqueue(ctx, q, new(T), e.Object)
			}
		},
		UpdateFunc: func(ctx context.Context, e event.UpdateEvent, q queue) { enqueue(ctx, q, e.ObjectOld, e.ObjectNew) },
		DeleteFunc: func(ctx context.Context, e event.DeleteEvent, q queue) { enqueue(ctx, q, new(T), e.Object) },
	}
}

// findAffectedByNode ignores heartbeats, images and the lists of attached volumes.
func findAffectedByNode(before, after *corev1.Node) affected {
	same := equality.Semantic.DeepEqual
	sameReadiness := nodeReady(before) == nodeReady(after) && notReadySince(before).Equal(notReadySince(after))
	if sameMetadata(before, after) && sameReadiness && same(before.Spec, after.Spec) && same(before.Status.Allocatable, after.Status.Allocatable) {
		return affected{}
	}
	return affected{concerns: []string{concernNode(after.Name), concernRoom}}
}

func sameMetadata(a, b client.Object) bool {
	return a.GetUID() == b.GetUID() && a.GetDeletionTimestamp().Equal(b.GetDeletionTimestamp()) &&
		maps.Equal(a.GetLabels(), b.GetLabels()) && maps.Equal(a.GetAnnotations(), b.GetAnnotations())
}

// findAffectedByPool compares the reports node by node.
func findAffectedByPool(before, after *v1alpha1.StoragePool) (a affected) {
	if !sameMetadata(before, after) || !equality.Semantic.DeepEqual(before.Spec, after.Spec) {
		a.concerns = []string{concernPool(after.Name), concernRoom}
	}
	removed := map[string]v1alpha1.PoolNode{}
	for _, e := range before.Status.Nodes {
		removed[e.Name] = e
	}
	for _, e := range after.Status.Nodes {
		a.addReport(e.Name, removed[e.Name], e)
		delete(removed, e.Name)
	}
	for name, e := range removed {
		a.addReport(name, e, v1alpha1.PoolNode{})
	}
	slices.Sort(a.concerns)
	a.concerns = slices.Compact(a.concerns)
	return a
}

func (a *affected) addReport(node string, before, after v1alpha1.PoolNode) {
	old, now := ptr.Deref(before.Search, v1alpha1.ExtentSearch{}), ptr.Deref(after.Search, v1alpha1.ExtentSearch{})
	if !equality.Semantic.DeepEqual(withoutAmounts(before), withoutAmounts(after)) {
		a.concerns = append(a.concerns, concernNode(node), concernRoom)
		for _, x := range slices.Concat(old.Unlisted, now.Unlisted) {
			a.names = append(a.names, x.Volume)
		}
	}
	if hasGainedSpace(before, after) {
		a.concerns = append(a.concerns, concernRoom)
	}
	if !slices.Equal(old.Volumes, now.Volumes) || before.Extents != after.Extents { // see searchedFor
		a.concerns = append(a.concerns, concernSearch)
	}
}

// withoutAmounts returns a report without what ordinary work changes. Of the free space it keeps
// only whether there is any.
func withoutAmounts(report v1alpha1.PoolNode) *v1alpha1.PoolNode {
	reduce := func(capacity, free, promised, available *resource.Quantity, extents *int32) {
		left := int64(1)
		if causes.Full(capacity.Value(), free.Value()) {
			left = 0
		}
		*free, *promised, *available, *extents = *resource.NewQuantity(left, resource.DecimalSI), resource.Quantity{}, resource.Quantity{}, 0
	}
	e := report.DeepCopy()
	reduce(&e.Capacity, &e.Free, &e.Promised, &e.Available, &e.Extents)
	for i := range e.AllDisks() {
		d := &(*e.Disks)[i]
		reduce(&d.Capacity, &d.Free, &d.Promised, &d.Available, &d.Extents)
	}
	if e.Search != nil {
		e.Search.Volumes = nil
	}
	return e
}

func hasGainedSpace(before, after v1alpha1.PoolNode) bool {
	gained := func(disk string) bool {
		a, b := before.On(disk), after.On(disk)
		return b.Available.Value() > a.Available.Value()
	}
	return gained("") || slices.ContainsFunc(after.AllDisks(), func(d v1alpha1.PoolDisk) bool { return gained(d.ID) })
}
