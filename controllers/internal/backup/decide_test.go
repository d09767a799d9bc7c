package backup

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/movers"
	"github.com/cask-storage/cask/controllers/internal/scheme"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/internal/sys/seedtest"
)

// disturb does one random thing that people, movers or machines do.
func (w *world) disturb(rnd *rand.Rand) {
	var some *v1alpha1.Backup
	if len(w.backups) > 0 {
		some = &w.backups[rnd.IntN(len(w.backups))]
	}
	switch n := rnd.IntN(20); {
	case n < 2:
		w.cut()
	case n < 3 && some != nil:
		w.deleteBackup(some.Name)
	case n < 4 && some != nil && rnd.IntN(3) == 0:
		w.dropSnapshot(some.Name)
	case n < 5 && some != nil && isLive(some) && rnd.IntN(3) == 0 && some.Status.MaintainAt == nil: // restored without its status
		some.Status = v1alpha1.BackupStatus{}
	case n < 6:
		w.setStore([]string{"", "", "", mover.ReasonUnavailable, mover.ReasonFull}[rnd.IntN(5)])
	case n < 7:
		w.noTurn, w.refused = rnd.IntN(4) == 0, []error{nil, nil, nil, errors.New("quota")}[rnd.IntN(4)]
	case n < 8:
		w.now = w.now.Add(time.Duration(rnd.Int64N(int64(day))).Truncate(time.Second))
	case n < 9 && w.running(): // the answer to its last request is lost
		_, _ = w.work()
		w.fail(mover.ReasonUnavailable)
	case n < 10 && w.running():
		w.fail(mover.ReasonFailed)
	case n < 11 && w.running() && rnd.IntN(2) == 0: // evicted just before its report
		_, _ = w.work()
		w.pod = nil
	case n < 14 && w.running():
		w.succeed()
	case n < 16:
		w.pass(rnd.IntN(3)) // the operator is killed
	default:
		w.pass(1000)
	}
}

// TestRandomSeries: whatever happens, a series ends with what is wanted, and then rests.
func TestRandomSeries(t *testing.T) {
	first := seedtest.Choose(t)
	for seed := first; seed < first+150; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w, rnd := newWorld(t), rand.New(rand.NewPCG(seed, 0))
			for range 200 {
				w.disturb(rnd)
				w.check()
			}
			w.setStore("")
			w.noTurn, w.refused = false, nil
			wanted := slices.DeleteFunc(slices.Clone(w.backups), func(b v1alpha1.Backup) bool { return !isLive(&b) || !w.hasSnapshot(b.Name) })
			w.live(20*day, w.succeed)
			w.check()
			for _, b := range wanted {
				if now := w.backup(b.Name); now == nil || !now.Stored() {
					t.Errorf("%s was cut, and is not stored", b.Name)
				}
			}
			if len(w.points) != len(w.backups) || len(w.snapshots) > 0 || w.pod != nil || w.awake != "" || !w.wakeAt.IsZero() {
				t.Fatalf("it does not rest: points %v, %d backups, %d snapshots, next pass %v", w.points, len(w.backups), len(w.snapshots), w.wakeAt)
			}
			for _, b := range w.backups {
				w.deleteBackup(b.Name)
			}
			w.volume = nil
			if w.live(keepDeleted+2*day, w.succeed); len(w.points)+len(w.backups) > 0 {
				t.Errorf("left: points %v, %d backups", w.points, len(w.backups))
			}
		})
	}
}

func ready(b *v1alpha1.Backup) string {
	c := meta.FindStatusCondition(b.Status.Conditions, v1alpha1.ConditionReady)
	return c.Reason + ": " + c.Message
}

func TestStatusSaysWhy(t *testing.T) {
	for want, change := range map[string]func(*world){
		"Uploading: pod cask-backup-": func(*world) {},
		"Uploading: pod " + newWorld(t).key.podName() + " is at 25% of the volume, and has sent 3 MiB": func(w *world) {
			w.progress = &mover.Progress{Read: 1 << 28, Sent: 3 << 20, Position: 1 << 28}
		},
		"StoreMissing":  func(w *world) { w.store = nil },
		"StoreNotReady": func(w *world) { w.setStore(mover.ReasonDenied) },
		"Queued: BackupStore vault is being probed": func(w *world) { w.store.Generation++ },
		"Queued: it waits until":                    func(w *world) { w.noTurn = true },
		"MoverCannotStart: quota":                   func(w *world) { w.refused = errors.New("quota") },
		"MoverCannotStart: pod": func(w *world) {
			w.settle()
			w.pod.Status.Phase, w.now = corev1.PodPending, w.now.Add(startTime)
		},
		"VolumeUnavailable": func(w *world) {
			w.volume.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionServing, Status: metav1.ConditionFalse}}
		},
		"SnapshotUnreadable": func(w *world) { w.snapshots[0].Status.Conditions[0].Status = metav1.ConditionFalse },
		"StoreFull: why":     func(w *world) { w.live(time.Hour, func() { w.fail(mover.ReasonFull) }) },
		"Abandoned":          func(w *world) { w.snapshots[0].Status.Seq++; w.live(time.Minute, w.succeed) },
		"Stored":             func(w *world) { w.snapshots, w.points["b1"] = nil, time.Time{}; w.live(time.Minute, w.succeed) },
	} {
		w := newWorld(t)
		w.cut()
		change(w)
		if w.settle(); !strings.HasPrefix(ready(w.backup("b1")), want) {
			t.Errorf("%s; want %s", ready(w.backup("b1")), want)
		}
	}
}

func TestFailuresBackOffAndLetTheVolumeSleep(t *testing.T) {
	w := newWorld(t)
	w.cut()
	w.cut()
	w.live(time.Hour, func() {
		if w.awake != "b1" {
			t.Error("the volume may sleep while a mover reads it")
		}
		w.fail(mover.ReasonUnavailable)
	})
	if w.started != 11 || w.backup("b1").Status.Failures != 11 || w.awake != "" || !strings.Contains(ready(w.backup("b2")), "StoreUnavailable: it waits for backup b1") {
		t.Errorf("%d movers, awake for %q, %s", w.started, w.awake, ready(w.backup("b2")))
	}
}

func TestMaintenance(t *testing.T) {
	stored := func(t *testing.T) *world {
		w := newWorld(t)
		w.cut()
		w.cut()
		w.live(2*day, w.succeed)
		w.started = 0
		return w
	}
	t.Run("nothing expires while the store is away", func(t *testing.T) {
		w := stored(t)
		w.deleteBackup("b1")
		w.setStore(mover.ReasonUnavailable)
		w.live(30*day, w.succeed)
		if w.started > 0 || w.backup("b1") == nil || !meta.IsStatusConditionFalse(w.backup("b2").Status.Conditions, v1alpha1.ConditionMaintained) {
			t.Errorf("%d movers, %+v", w.started, w.backups)
		}
	})
	t.Run("a full store still deletes", func(t *testing.T) {
		w := stored(t)
		w.deleteBackup("b1")
		w.cut()
		w.setStore(mover.ReasonFull)
		if w.live(keepDeleted+2*day, w.succeed); len(w.points) != 1 {
			t.Errorf("points: %v", w.points)
		}
	})
	t.Run("a failing upload does not starve deletions", func(t *testing.T) {
		w := stored(t)
		w.deleteBackup("b1")
		w.cut()
		w.live(time.Minute, func() {
			if w.mover.Command == mover.CommandUpload {
				w.fail(mover.ReasonSource)
			} else {
				w.succeed()
			}
		})
		if w.backup("b1") != nil {
			t.Error("b1 stays")
		}
	})
	t.Run("locks are renewed each day without the volume", func(t *testing.T) {
		w := stored(t)
		w.volume, w.store.Spec.LockDays = nil, 7
		if w.live(10*day-time.Hour, w.succeed); w.started != 10 {
			t.Errorf("%d movers", w.started)
		}
	})
	t.Run("a restore holds its deleted point", func(t *testing.T) {
		w := stored(t)
		w.restoring = []string{"b1"}
		w.deleteBackup("b1")
		if w.live(30*day, w.succeed); len(w.points) != 2 {
			t.Errorf("during the restore: %v", w.points)
		}
		w.restoring = nil
		if w.live(2*day, w.succeed); len(w.points) != 1 {
			t.Errorf("after it: %v", w.points)
		}
	})
	t.Run("the private key is mounted only after the cluster's has failed", func(t *testing.T) {
		w := stored(t)
		w.cut()
		var mounted []bool
		w.live(time.Minute, func() { mounted = append(mounted, w.mover.Identity); w.fail(mover.ReasonKey) })
		if !slices.Equal(mounted, []bool{false, true, true}) {
			t.Errorf("mounted: %v", mounted)
		}
	})
}

func TestRestoreThroughAnotherStoreIsSeen(t *testing.T) {
	v := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "pvc-2"}, Spec: v1alpha1.VolumeSpec{Source: &v1alpha1.VolumeSource{Snapshot: "backup:again/pvc-1-u/b1"}}}
	c := fake.NewClientBuilder().WithScheme(scheme.New()).WithObjects(v).WithIndex(v, indexSeries, seriesOf).
		WithIndex(&v1alpha1.Backup{}, indexSeries, seriesOf).WithIndex(&v1alpha1.Snapshot{}, indexSeries, seriesOf).Build()
	r := seriesReconciler{Setup: Setup{Client: c, API: c}}
	if s, err := r.gather(t.Context(), newWorld(t).key); err != nil || !slices.Equal(s.restoring, []string{"b1"}) {
		t.Errorf("volumes read from %q: %v", s.restoring, err)
	}
}

func TestOnlyPointsOfThisClusterAreBases(t *testing.T) {
	w := newWorld(t)
	for range 10 {
		w.cut()
	}
	w.live(time.Hour, w.succeed)
	w.cut()
	w.cut()
	w.settle()
	if got := w.mover.Task.(mover.Upload).Bases; fmt.Sprint(got) != "[b3 b4 b5 b6 b7 b8 b9 b10]" {
		t.Errorf("bases of b11: %v", got)
	}
}

func TestUninstallAndDeletedStoreLeaveTheBucketAlone(t *testing.T) {
	for _, change := range []func(*state){func(s *state) { s.store = nil }, func(s *state) { s.uninstalling = true }} {
		w := newWorld(t)
		w.cut()
		w.live(time.Minute, w.succeed)
		w.deleteBackup("b1")
		change(&w.state)
		if todo := decide(w.state); todo.start != nil || len(todo.release) != 1 {
			t.Errorf("%+v", todo)
		}
	}
}

func TestSnapshotWithoutBackupIsDroppedLater(t *testing.T) {
	w := newWorld(t)
	w.cut()
	w.backups = nil
	if w.live(orphanAge-time.Second, w.succeed); len(w.snapshots) != 1 {
		t.Error("the CSI controller had no time to create the Backup")
	}
	if w.live(time.Minute, w.succeed); len(w.snapshots) != 0 {
		t.Error("it stays")
	}
}

func TestMoverOnLostNodeIsLookedAtAgain(t *testing.T) {
	w := newWorld(t)
	w.cut()
	w.settle()
	w.pod.DeletionTimestamp = new(metav1.NewTime(w.now))
	if todo := decide(w.state); !todo.remove || todo.start != nil || todo.again != movers.StuckAfter {
		t.Errorf("%+v", todo)
	}
}
