package verify

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/internal/rules/proof"
	"github.com/cask-storage/cask/internal/sys/seedtest"
)

// world is one series with its Backups. Its bucket has one part in each thousandth, and a cursor.
type world struct {
	*testing.T

	now          time.Time
	store        *v1alpha1.BackupStore
	backups      []*v1alpha1.Backup // newest first
	pod          *corev1.Pod
	unreadableAt time.Time
	wake         time.Time // zero: at the next change

	cursor         int
	readAt         [proof.Whole]time.Time
	corrupt, known map[string]bool // points that need the part at corruptAt, and what movers know of them
	away           bool
	serial, writes int
	shares         []int32
}

const corruptAt = 700

func newWorld(t *testing.T, every string) *world {
	w := &world{T: t, now: time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC), corrupt: map[string]bool{}, known: map[string]bool{},
		store: &v1alpha1.BackupStore{ObjectMeta: metav1.ObjectMeta{Name: "s3"}, Spec: v1alpha1.BackupStoreSpec{VerifyEvery: every}}}
	w.backUp(9)
	return w
}

// backUp keeps the last ones. A backup builds on the one before, unless its damage is known.
func (w *world) backUp(keep int) {
	w.serial++
	w.now = w.now.Add(time.Second)
	name := fmt.Sprint("p", w.serial)
	if len(w.backups) > 0 {
		w.corrupt[name] = w.corrupt[w.backups[0].Name] && len(w.known) == 0
	}
	b := &v1alpha1.Backup{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.BackupSpec{Point: name, Source: &v1alpha1.BackupSource{TakenAt: metav1.NewTime(w.now)}}}
	w.backups = slices.Insert(w.backups, 0, b)
	w.reconcile()
	w.backups[0].Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue, LastTransitionTime: metav1.NewTime(w.now)}}
	w.reconcile()
	w.backups = w.backups[:min(len(w.backups), keep)]
}

func (w *world) corruptAll() {
	for _, b := range w.backups {
		w.corrupt[b.Name] = true
	}
}

// reconcile makes passes until one changes nothing.
func (w *world) reconcile() {
	for before, passes := -1, 0; before != w.writes; passes++ {
		if before = w.writes; passes > 9 {
			w.Fatalf("the passes do not end: %+v", w.progress())
		}
		w.pass(len(w.backups))
	}
}

// pass can end after some writes, like an operator that is killed.
func (w *world) pass(maxWrites int) {
	s, holder := readSeries(w.backups)
	if len(s.points) == 0 {
		return
	}
	s.now, s.store, s.pod, s.unreadableAt = w.now, w.store, w.pod, w.unreadableAt
	todo := decide(s)
	for i, c := range planChanges(w.backups, holder, todo) {
		if i == maxWrites {
			return
		}
		w.backups[slices.Index(w.backups, c.old)] = c.next
		w.writes++
	}
	if w.wake = (time.Time{}); todo.requeueAfter > 0 {
		w.wake = w.now.Add(todo.requeueAfter)
	}
	if todo.removePod {
		w.pod, w.writes = nil, w.writes+1
	} else if todo.start != nil {
		w.pod, w.writes = buildPod(resources.DefaultSettings(), "s3/series", s, *todo.start), w.writes+1
		w.pod.UID, w.pod.CreationTimestamp = types.UID(fmt.Sprint(w.writes)), metav1.NewTime(w.now)
	}
	w.check()
}

func (w *world) progress() *v1alpha1.SeriesVerification { return proof.Progress(w.backups) }

func (w *world) check() {
	if covered := w.progress().CoveredAt; covered != nil {
		if i := slices.IndexFunc(w.readAt[:], func(t time.Time) bool { return t.Before(covered.Time) }); i >= 0 {
			w.Fatalf("all is said to be read since %v, but part %d was at %v", covered, i, w.readAt[i])
		}
	}
	for _, b := range w.backups {
		if b.Damaged() && !w.known[b.Name] {
			w.Fatalf("%s is said to be damaged", b.Name)
		}
	}
}

// runMover takes ten seconds.
func (w *world) runMover() {
	if w.pod == nil || w.pod.Status.Phase != "" {
		return
	}
	w.now = w.now.Add(10 * time.Second)
	task, report, code := taskOf(w.pod), mover.Report{Reason: mover.ReasonUnavailable}, int32(1)
	if !w.away {
		report, code = mover.Report{Result: w.read(task)}, 0
	}
	w.pod.Status = corev1.PodStatus{Phase: corev1.PodSucceeded, ContainerStatuses: []corev1.ContainerStatus{
		{State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: code, Message: string(report.Encode())}}}}}
}

func (w *world) read(task proof.VerifyTask) []byte {
	found := len(w.known) > 0
	for range task.Permille {
		w.readAt[w.cursor], found = w.now, found || w.cursor == corruptAt
		w.cursor = (w.cursor + 1) % proof.Whole
	}
	var result proof.Verification
	for i, point := range task.Points {
		if found && w.corrupt[point] {
			result.Damaged, w.known[point] = result.Damaged.With(i), true
		}
	}
	w.shares = append(w.shares, task.Permille)
	text, _ := json.Marshal(result)
	return text
}

// run makes passes only when they were asked for, or something has changed.
func (w *world) run(d time.Duration) {
	end := w.now.Add(d)
	for w.reconcile(); ; w.reconcile() {
		switch {
		case w.pod != nil:
			w.runMover()
		case w.wake.IsZero() || w.wake.After(end):
			w.now = slices.MaxFunc([]time.Time{end, w.now}, time.Time.Compare)
			return
		default:
			w.now = w.wake
		}
	}
}

func (w *world) expect(d time.Duration, shares string) {
	w.Helper()
	w.shares = nil
	if w.run(d); fmt.Sprint(w.shares) != shares {
		w.Errorf("shares %v, want %s", w.shares, shares)
	}
}

func TestShares(t *testing.T) {
	for _, c := range []struct {
		every  string
		during time.Duration
		shares string
	}{
		{"", 3 * day, "[33 33 34]"}, {" 3 Days\r\n", 4 * day, "[333 333 334 333]"}, {"36h", 36 * time.Hour, "[500 500]"},
		{"1m", 2 * time.Minute, "[1000 1000]"}, {"3650d", 8 * day, "[1 1]"}, {"Never", 99 * day, "[]"}, {"weekly", day, "[33]"},
	} {
		newWorld(t, c.every).expect(c.during, c.shares)
	}
}

func TestOutage(t *testing.T) {
	w := newWorld(t, "10d")
	w.away = true
	w.expect(12*day, "[]")
	if s := proof.Summarize(w.backups); !s.Late(w.now) || s.Problem == "" || len(s.Damaged) > 0 {
		t.Errorf("%+v", s)
	}
	w.away = false
	if w.expect(time.Hour, "[1000]"); proof.Summarize(w.backups).Late(w.now) || !w.backups[0].Verified() {
		t.Errorf("%+v", w.backups[0].Status)
	}
}

// TestHealing: damage that a drill has met is recorded at once, and the next backup is looked at.
func TestHealing(t *testing.T) {
	w := newWorld(t, "30d")
	w.corruptAll()
	w.expect(day+time.Hour, "[33]")
	w.unreadableAt = w.now
	w.expect(time.Hour, "[1000]")
	w.backUp(9)
	if w.expect(time.Hour, "[1 1]"); w.backups[0].Damaged() || !w.backups[1].Damaged() {
		t.Errorf("%+v, %+v", w.backups[0].Status, w.backups[1].Status)
	}

	clear(w.corrupt) // an administrator has brought the object back
	w.store.Annotations = map[string]string{v1alpha1.AnnotationVerify: "1"}
	if w.expect(time.Hour, "[1000]"); !w.backups[1].Verified() {
		t.Errorf("%+v", w.backups[1].Status)
	}
}

// TestRandom: whatever has happened, one period reads everything and names all damage.
func TestRandom(t *testing.T) {
	seed := seedtest.Choose(t)
	for round := range uint64(50) {
		t.Run(fmt.Sprint(seed+round), func(t *testing.T) {
			random, w := rand.New(rand.NewPCG(seed+round, 0)), newWorld(t, "7d")
			for range 150 {
				w.disturb(random)
			}
			w.away, w.store.Spec.VerifyEvery = false, "7d"
			w.run(2 * time.Hour)
			began := w.now
			w.run(7*day + 2*time.Hour)
			if i := slices.IndexFunc(w.readAt[:], func(t time.Time) bool { return t.Before(began) }); i >= 0 {
				t.Errorf("part %d was not read: %+v", i, w.progress())
			}
			for _, b := range w.backups {
				if b.Damaged() != w.corrupt[b.Name] {
					t.Errorf("%s: %+v", b.Name, b.Status)
				}
			}
		})
	}
}

func (w *world) disturb(random *rand.Rand) {
	switch n := random.IntN(40); {
	case n < 6:
		w.backUp(1 + random.IntN(4))
	case n < 14:
		w.now = w.now.Add(time.Duration(random.IntN(3*24*3600)) * time.Second)
	case n < 22:
		w.runMover()
	case n < 24:
		w.away = !w.away
	case n == 24:
		w.pod = nil
	case n == 25 && len(w.known) == 0:
		w.corruptAll()
	case n == 26:
		w.store.Spec.VerifyEvery = []string{"never", "1h", "7d", "30d"}[random.IntN(4)]
	case n == 27:
		w.store.Annotations = map[string]string{v1alpha1.AnnotationVerify: w.now.String()}
	case n == 28: // the objects are restored without their progress
		for _, b := range w.backups {
			b.Status.Verification = nil
		}
		w.reconcile()
	default:
		w.pass(random.IntN(5))
	}
}
