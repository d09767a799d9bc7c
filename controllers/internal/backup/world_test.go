package backup

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/app/moverd/task"
	"github.com/cask-storage/cask/internal/rules/mover"
)

const (
	day         = 24 * time.Hour
	keepDeleted = 2 * day
)

// world plays the API server, the kubelet, the mover and the bucket for one series.
type world struct {
	*testing.T
	state
	mover   resources.Mover      // of the pod
	points  map[string]time.Time // in the bucket, with the time of their deletion
	asked   map[string]bool      // points whose Backups were deleted
	seq     int64
	started int       // movers
	wakeAt  time.Time // of the pass that the last one asked for
	awake   string    // the Snapshot that keeps the volume awake
}

func readyStore() *v1alpha1.BackupStore {
	store := &v1alpha1.BackupStore{ObjectMeta: metav1.ObjectMeta{Name: "vault", UID: "store", Generation: 1}}
	store.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue, ObservedGeneration: 1}}
	return store
}

func newWorld(t *testing.T) *world {
	w := &world{T: t, points: map[string]time.Time{}, asked: map[string]bool{}}
	w.now, w.key, w.store = time.Unix(2e9, 0), seriesKey{"vault", "pvc-1-u"}, readyStore()
	w.volume = &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "pvc-1", UID: "u"}}
	w.volume.Status.Target.Address = "10.0.0.1:4420"
	return w
}

// setStore makes the store ready if the reason is empty.
func (w *world) setStore(reason string) {
	if w.store = readyStore(); reason != "" {
		w.store.Status.Conditions[0].Status, w.store.Status.Conditions[0].Reason = metav1.ConditionFalse, reason
	}
}

// cut is what the CSI controller does.
func (w *world) cut() string {
	w.seq++
	name := fmt.Sprint("b", w.seq)
	object := metav1.ObjectMeta{Name: name, UID: types.UID(name), CreationTimestamp: metav1.NewTime(w.now)}
	x := v1alpha1.Snapshot{ObjectMeta: object, Spec: v1alpha1.SnapshotSpec{Volume: "pvc-1"}}
	x.Status = v1alpha1.SnapshotStatus{Epoch: 1, Seq: w.seq, Conditions: []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue}}}
	object.Finalizers = []string{v1alpha1.FinalizerBackup}
	source := &v1alpha1.BackupSource{Volume: "pvc-1", Snapshot: name, Epoch: 1, Seq: w.seq, Size: resource.MustParse("1Gi")}
	w.snapshots = append(w.snapshots, x)
	w.backups = append(w.backups, v1alpha1.Backup{ObjectMeta: object, Spec: v1alpha1.BackupSpec{Store: "vault", Series: w.key.series, Point: name, Source: source}})
	return name
}

func (w *world) backup(name string) *v1alpha1.Backup {
	if i := slices.IndexFunc(w.backups, func(b v1alpha1.Backup) bool { return b.Name == name }); i >= 0 {
		return &w.backups[i]
	}
	return nil
}

func (w *world) deleteBackup(name string) {
	w.backup(name).DeletionTimestamp, w.asked[name] = new(metav1.NewTime(w.now)), true
}

func (w *world) hasSnapshot(name string) bool {
	return slices.ContainsFunc(w.snapshots, func(x v1alpha1.Snapshot) bool { return x.Name == name })
}

func (w *world) dropSnapshot(name string) {
	w.snapshots = slices.DeleteFunc(w.snapshots, func(x v1alpha1.Snapshot) bool { return x.Name == name })
}

// pass applies a plan in the order of the reconciler, which ends after this many writes. It
// returns how many it has made.
func (w *world) pass(limit int) (writes int) {
	todo := decide(w.state)
	if w.wakeAt = (time.Time{}); todo.again > 0 {
		w.wakeAt = w.now.Add(todo.again)
	}
	write := func(wanted bool, do func()) {
		if wanted && writes < limit {
			writes++
			do()
		}
	}
	write(todo.start != nil, func() { w.start(*todo.start) })
	for _, want := range todo.backups {
		switch have := w.backup(want.Name); {
		case slices.Contains(todo.release, want.UID):
			write(true, func() { w.release(want.Name) })
		case slices.Contains(todo.delete, want.UID):
			write(true, func() { w.deleteBackup(want.Name) })
		default:
			write(!equality.Semantic.DeepEqual(have.Status, want.Status), func() { have.Status = want.Status })
		}
	}
	for _, name := range todo.drop {
		write(true, func() {
			if b := w.backup(name); b != nil && b.Pending() {
				w.Fatalf("the snapshot of %s is dropped before its upload", name)
			}
			w.dropSnapshot(name)
		})
	}
	write(w.awake != todo.uploading, func() { w.awake = todo.uploading })
	write(todo.remove, func() { w.pod = nil })
	return writes
}

func (w *world) start(m resources.Mover) {
	if w.pod != nil {
		w.Fatal("a second mover starts")
	}
	w.started++
	w.mover, w.pod = m, resources.DefaultSettings().MoverPod(m)
	w.pod.CreationTimestamp, w.pod.Status.Phase = metav1.NewTime(w.now), corev1.PodRunning
}

func (w *world) release(name string) {
	if deleted, has := w.points[name]; has && deleted.IsZero() && w.store != nil {
		w.Fatalf("%s goes, and its point would stay forever", name)
	}
	w.backups = slices.DeleteFunc(w.backups, func(b v1alpha1.Backup) bool { return b.Name == name })
}

// settle makes passes until one writes nothing.
func (w *world) settle() {
	for range 10 {
		if w.pass(1000) == 0 {
			return
		}
	}
	w.Fatal("the passes do not end")
}

func (w *world) running() bool { return w.pod != nil && !runOf(w.pod).ended }

// work is what the mover does to the bucket.
func (w *world) work() (any, error) {
	switch t := w.mover.Task.(type) {
	case mover.Upload:
		if _, has := w.points[t.Point]; !has && t.Address == "" {
			return nil, task.Fail(mover.ReasonNotFound, errors.New("no such point"))
		} else if !has && !w.hasSnapshot(t.Point) {
			return nil, task.Fail(mover.ReasonSource, errors.New("no such snapshot"))
		} else if !has {
			w.points[t.Point] = time.Time{}
		}
		return mover.Described{Size: 1 << 30}, nil
	case mover.Maintain:
		settled := true
		for point, deleted := range w.points {
			if deleted.IsZero() && slices.Contains(t.Delete, point) {
				w.points[point], deleted = w.now, w.now
			}
			if !deleted.IsZero() && !t.Hold && w.now.Sub(deleted) >= keepDeleted {
				delete(w.points, point)
			} else if !deleted.IsZero() {
				settled = false
			}
		}
		return mover.Maintained{Settled: settled && t.Full}, nil
	}
	return nil, errors.New("unknown task")
}

func endPod(pod *corev1.Pod, report mover.Report, now time.Time) {
	end := &corev1.ContainerStateTerminated{Message: string(report.Encode()), FinishedAt: metav1.NewTime(now)}
	if pod.Status.Phase = corev1.PodSucceeded; report.Failed() {
		end.ExitCode, pod.Status.Phase = 1, corev1.PodFailed
	}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Terminated: end}}}
}

func (w *world) succeed() { endPod(w.pod, task.ReportOf(w.work()), w.now) }

func (w *world) fail(reason string) {
	endPod(w.pod, mover.Report{Reason: reason, Message: "why"}, w.now)
}

// live lets time pass. Only the passes that are asked for happen, and each mover ends with end.
func (w *world) live(d time.Duration, end func()) {
	for until := w.now.Add(d); ; {
		switch w.settle(); {
		case !w.now.Before(until):
			return
		case w.running():
			w.now = w.now.Add(time.Second)
			end()
		case w.wakeAt.IsZero() || w.wakeAt.After(until):
			w.now = until
			return
		default:
			w.now = w.wakeAt
		}
	}
}

// check has the invariants that hold at any time.
func (w *world) check() {
	for _, b := range w.backups {
		deleted, has := w.points[b.Name]
		if isLive(&b) && b.Stored() && (!has || !deleted.IsZero()) {
			w.Fatalf("%s is ready, but the bucket lacks it", b.Name)
		}
		if isLive(&b) && has && b.Reason() == v1alpha1.ReasonAbandoned {
			w.Fatalf("%s is abandoned, but the bucket has it", b.Name)
		}
	}
	for point, deleted := range w.points {
		if !deleted.IsZero() && !w.asked[point] {
			w.Fatalf("no one has deleted %s", point)
		}
	}
}
