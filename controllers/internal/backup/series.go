package backup

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/lookup"
	"github.com/cask-storage/cask/controllers/internal/movers"
	"github.com/cask-storage/cask/controllers/internal/uninstall"
	"github.com/cask-storage/cask/internal/rules/backups"
	"github.com/cask-storage/cask/internal/rules/mover"
)

// seriesReconciler applies what decide returns. The name of a request is a seriesKey.
type seriesReconciler struct {
	Setup
	turns turns
}

// waitingForPod returns the series of a mover, and those that may get its turn.
func (r *seriesReconciler) waitingForPod(_ context.Context, pod client.Object) (all []reconcile.Request) {
	if !worksOnSeries(pod) {
		return nil
	}
	own := seriesKey{pod.GetLabels()[v1alpha1.LabelStore], pod.GetLabels()[v1alpha1.LabelSeries]}
	for _, key := range append(r.turns.first(r.Settings.BackupsAtOnce), own) {
		all = append(all, request(key.String()))
	}
	return all
}

// waitingForVolume returns the series that have a snapshot of a volume to upload.
func (r *seriesReconciler) waitingForVolume(ctx context.Context, v client.Object) (all []reconcile.Request) {
	var list v1alpha1.SnapshotList
	// This fails only before the index exists. Each Snapshot then gets a pass anyway.
	_ = r.Client.List(ctx, &list, client.MatchingFields{indexSource: v.GetName()}, client.UnsafeDisableDeepCopy)
	for i := range list.Items {
		all = append(all, requests(seriesOf)(ctx, &list.Items[i])...)
	}
	return all
}

// Reconcile is one pass over one series.
func (r *seriesReconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	s, err := r.gather(ctx, parseKey(req.Name))
	if err != nil {
		r.turns.leave(s.key)
		return ctrl.Result{}, err
	}
	todo := decide(s)
	if todo.start != nil {
		if s.noTurn, s.refused = r.start(ctx, s, todo); s.noTurn || s.refused != nil {
			todo = decide(s)
		}
	}
	if !s.noTurn {
		r.turns.leave(s.key)
	}
	if err = r.writeBackups(ctx, s, todo); err == nil {
		err = r.writeSnapshots(ctx, s, todo)
	}
	return r.finish(ctx, s.pod, todo.step, err, s.refused)
}

func (r *seriesReconciler) gather(ctx context.Context, key seriesKey) (s state, err error) {
	s = state{now: time.Now(), key: key}
	var all v1alpha1.BackupList
	var snapshots v1alpha1.SnapshotList
	var restores v1alpha1.VolumeList
	for list, value := range map[client.ObjectList]string{&all: key.String(), &snapshots: key.String(), &restores: key.series} {
		if err := r.Client.List(ctx, list, client.MatchingFields{indexSeries: value}, client.UnsafeDisableDeepCopy); err != nil {
			return s, err
		}
	}
	s.backups, s.snapshots = all.Items, snapshots.Items
	for i := range restores.Items {
		id, _ := backups.ParseID(restores.Items[i].RestoresFrom()) // the index has parsed it
		s.restoring = append(s.restoring, id.Point)
	}
	if s.store, err = r.findStore(ctx, key.store); err != nil {
		return s, err
	}
	if s.pod, err = r.findPod(ctx, key.podName()); err != nil {
		return s, err
	}
	if slices.ContainsFunc(s.backups, func(b v1alpha1.Backup) bool { return !isLive(&b) }) {
		if s.uninstalling, err = uninstall.Of(ctx, r.API, "backups"); err != nil {
			return s, err
		}
	}
	return s, r.gatherUploads(ctx, &s)
}

// gatherUploads reads a Snapshot past the cache unless that has it as taken: it is a moment older
// than its Backup.
func (r *seriesReconciler) gatherUploads(ctx context.Context, s *state) (err error) {
	for i := range s.backups {
		b := &s.backups[i]
		if !b.Pending() {
			continue
		}
		from := b.Spec.Source
		if s.volume, err = lookup.Find[v1alpha1.Volume](ctx, r.Client, client.ObjectKey{Name: from.Volume}); err != nil {
			return err
		}
		r.askProgress(ctx, s, b)
		isNamed := func(x v1alpha1.Snapshot) bool { return x.Name == from.Snapshot }
		if k := slices.IndexFunc(s.snapshots, isNamed); k >= 0 && s.snapshots[k].Taken() && isSource(&s.snapshots[k], b) {
			continue
		}
		x, err := lookup.Find[v1alpha1.Snapshot](ctx, r.API, client.ObjectKey{Name: from.Snapshot})
		if err != nil {
			return err
		}
		if s.snapshots = slices.DeleteFunc(s.snapshots, isNamed); x != nil && x.ForBackup() {
			s.snapshots = append(s.snapshots, *x)
		}
	}
	return nil
}

// askProgress asks a mover that has run for a while. Progress is for people, so an error is none.
func (r *seriesReconciler) askProgress(ctx context.Context, s *state, b *v1alpha1.Backup) {
	run := runOf(s.pod)
	if run == nil || run.Upload != b.UID || run.ended || run.pod.Status.Phase != corev1.PodRunning {
		return
	}
	last := run.pod.CreationTimestamp.Time
	if at := b.Status.ProgressAt; at != nil && at.After(last) {
		last = at.Time
	}
	if s.now.Sub(last) < progressInterval {
		return
	}
	var seen mover.Progress
	if err := r.movers().Status(ctx, run.pod, &seen); err != nil {
		ctrl.LoggerFrom(ctx).V(1).Info("The progress of a backup is unknown", "err", err)
		return
	}
	s.progress = &seen
}

// start creates the mover if it is this series' turn.
func (r *seriesReconciler) start(ctx context.Context, s state, todo plan) (noTurn bool, err error) {
	ahead := r.turns.join(s.key)
	if ahead >= r.Settings.BackupsAtOnce {
		return true, nil
	}
	for _, from := range []client.Reader{r.Client, r.API} { // the cache may lack the last pod
		running, err := r.countRunning(ctx, from)
		if err != nil || running+ahead >= r.Settings.BackupsAtOnce {
			return err == nil, err
		}
	}
	// The last mover's result went into the carrier, or into the Backup that it uploaded.
	for i := range s.backups {
		if b := &s.backups[i]; !isKept(b) || b.UID == todo.backups[0].UID {
			if current, err := r.isCurrent(ctx, b); !current {
				return err == nil, err
			}
		}
	}
	if len(todo.start.Sources) > 0 { // with an old lostEpoch, the mover could take a wrong base
		v, err := lookup.Find[v1alpha1.Volume](ctx, r.API, client.ObjectKeyFromObject(s.volume))
		if v == nil || v.Status.LostEpoch != s.volume.Status.LostEpoch {
			return err == nil, err
		}
	}
	return false, r.movers().Start(ctx, *todo.start)
}

func (r *seriesReconciler) countRunning(ctx context.Context, from client.Reader) (n int, err error) {
	isOurs, err := labels.NewRequirement(v1alpha1.LabelMover, selection.In, seriesCommands)
	if err != nil {
		return 0, err
	}
	var pods corev1.PodList
	err = from.List(ctx, &pods, client.InNamespace(r.Settings.Namespace), client.MatchingLabelsSelector{Selector: labels.NewSelector().Add(*isOurs)}, client.UnsafeDisableDeepCopy)
	for i := range pods.Items {
		if _, ended := movers.Outcome(&pods.Items[i]); !ended {
			n++
		}
	}
	return n, err
}

// writeBackups stops at the first error, so that what comes later can rely on what was written.
func (r *seriesReconciler) writeBackups(ctx context.Context, s state, todo plan) (err error) {
	for _, want := range todo.backups {
		have := &s.backups[slices.IndexFunc(s.backups, func(b v1alpha1.Backup) bool { return b.UID == want.UID })]
		switch {
		case slices.Contains(todo.release, want.UID):
			controllerutil.RemoveFinalizer(want, v1alpha1.FinalizerBackup)
			err = r.Client.Update(ctx, want)
		case slices.Contains(todo.delete, want.UID):
			err = r.Client.Delete(ctx, want, client.Preconditions{UID: &want.UID})
		default:
			err = r.writeStatus(ctx, have, want)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *seriesReconciler) writeSnapshots(ctx context.Context, s state, todo plan) (err error) {
	for i := range s.snapshots {
		x := s.snapshots[i].DeepCopy()
		is, should := x.Annotations[v1alpha1.AnnotationUploading] != "", x.Name == todo.uploading
		switch {
		case slices.Contains(todo.drop, x.Name):
			err = r.Client.Delete(ctx, x, client.Preconditions{UID: &x.UID})
		case should && !is:
			metav1.SetMetaDataAnnotation(&x.ObjectMeta, v1alpha1.AnnotationUploading, "true")
			err = r.Client.Update(ctx, x)
		case is && !should && x.DeletionTimestamp == nil:
			delete(x.Annotations, v1alpha1.AnnotationUploading)
			err = r.Client.Update(ctx, x)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
