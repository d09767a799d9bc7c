package backup

import (
	"cmp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/movers"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/mover"
)

const (
	orphanAge    = time.Hour          // of a Snapshot without a Backup
	abandonedAge = 7 * 24 * time.Hour // of a Backup that its VolumeSnapshot may not know
	turnInterval = time.Minute        // in case no mover ends
)

// seriesKey names a series in a store.
type seriesKey struct{ store, series string }

func (k seriesKey) String() string { return k.store + "/" + k.series }

func parseKey(text string) seriesKey {
	store, series, _ := strings.Cut(text, "/")
	return seriesKey{store, series}
}

func (k seriesKey) podName() string { return movers.Name("backup", k.store, k.series) }

// state is everything that a decision about one series depends on.
type state struct {
	now       time.Time
	key       seriesKey
	store     *v1alpha1.BackupStore // nil: it does not exist
	backups   []v1alpha1.Backup     // not those that are imported
	snapshots []v1alpha1.Snapshot   // that were taken for them
	volume    *v1alpha1.Volume      // nil: it is gone, or no upload is pending
	pod       *corev1.Pod
	progress  *mover.Progress // of the pod, if it was asked
	restoring []string        // the points that volumes read from
	// uninstalling says that the kind Backup is being deleted.
	uninstalling bool
	// noTurn and refused say why the mover of this pass cannot start.
	noTurn  bool
	refused error
}

// plan is what one pass does, in this order.
type plan struct {
	backups   []*v1alpha1.Backup // with the status that they should have; the carrier first
	release   []types.UID        // Backups that lose the finalizer
	delete    []types.UID        // Backups
	drop      []string           // Snapshots
	uploading string             // the one Snapshot that keeps its volume awake
	step
}

type pass struct {
	state
	plan
	all  []*v1alpha1.Backup // the oldest first
	run  *run
	care maintenance
}

// decide is the whole policy for a series; see the package's doc. Pure.
func decide(s state) plan {
	p := &pass{state: s, run: runOf(s.pod)}
	p.copyBackups()
	p.care = p.readMaintenance()
	if p.run.counts() && p.run.Upload != "" {
		p.recordUpload()
	} else if p.run.counts() && p.run.Store != "" {
		p.recordMaintenance()
	}
	if p.run == nil {
		p.startMover()
	} else {
		p.followMover()
	}
	p.explainQueue()
	p.writeMaintenance()
	p.releaseBackups()
	p.dropSnapshots()
	return p.plan
}

func (p *pass) copyBackups() {
	for i := range p.state.backups {
		b := p.state.backups[i].DeepCopy()
		if b.DeletionTimestamp != nil && !slices.Contains(b.Finalizers, v1alpha1.FinalizerBackup) {
			continue
		}
		from := b.Spec.Source
		b.Status.Size, b.Status.TakenAt = &from.Size, &from.TakenAt
		if from.Claim.Name != "" {
			b.Status.Claim = from.Claim.Namespace + "/" + from.Claim.Name
		}
		p.all = append(p.all, b)
	}
	slices.SortFunc(p.all, func(a, b *v1alpha1.Backup) int {
		x, y := a.Spec.Source, b.Spec.Source
		return cmp.Or(cmp.Compare(x.Epoch, y.Epoch), cmp.Compare(x.Seq, y.Seq), cmp.Compare(a.Name, b.Name))
	})
}

func (p *pass) findBackup(matches func(*v1alpha1.Backup) bool) *v1alpha1.Backup {
	if i := slices.IndexFunc(p.all, matches); i >= 0 {
		return p.all[i]
	}
	return nil
}

func (p *pass) backupOf(uid types.UID) *v1alpha1.Backup {
	return p.findBackup(func(b *v1alpha1.Backup) bool { return b.UID == uid })
}

// storeTrouble says why the store takes no backups.
func (p *pass) storeTrouble() trouble {
	if p.store == nil {
		return trouble{reasonStoreMissing, "BackupStore " + p.key.store + " does not exist; create it again"}
	}
	switch c := meta.FindStatusCondition(p.store.Status.Conditions, v1alpha1.ConditionReady); {
	case c == nil || c.Status == metav1.ConditionUnknown || c.ObservedGeneration != p.store.Generation:
		return trouble{v1alpha1.ReasonQueued, "BackupStore " + p.store.Name + " is being probed"}
	case c.Status == metav1.ConditionFalse:
		return trouble{reasonStoreNotReady, "BackupStore " + p.store.Name + ": " + c.Reason + ": " + c.Message}
	}
	return trouble{}
}

// startMover chooses between the next upload and maintenance. The one that has failed less often
// goes first, so that neither starves the other.
func (p *pass) startMover() {
	head, upload := p.planUpload()
	maintain := p.planMaintenance()
	next, report := upload, func(t trouble) { p.reportUpload(head, t) }
	if maintain != nil && (upload == nil || head.Status.Failures > p.care.failures || p.isOverdue()) {
		next, report = maintain, p.reportMaintenance
	}
	switch {
	case next == nil || p.uninstalling:
	case p.refused != nil:
		report(trouble{reasonMoverWaits, p.refused.Error()})
	case p.noTurn:
		report(trouble{v1alpha1.ReasonQueued, "it waits until one of the cluster's movers has ended; see the Helm value backups.atOnce"})
		p.againAt(p.now.Add(turnInterval), p.now)
	default:
		p.start = next
		if len(next.Sources) > 0 {
			p.uploading = head.Spec.Source.Snapshot
		}
	}
}

func (p *pass) newMover(command string, task any) resources.Mover {
	return resources.Mover{Name: p.key.podName(), Store: p.store, Labels: map[string]string{v1alpha1.LabelSeries: p.key.series}, Command: command, Task: task}
}

func (p *pass) followMover() {
	r := p.run
	switch {
	case r.pod.DeletionTimestamp != nil, p.store == nil, r.Store != p.store.UID, !p.isWanted(), r.ended && !r.report.Failed():
		p.stop(r, p.now)
	case !r.ended && r.Upload != "":
		p.followUpload(p.backupOf(r.Upload))
	case !r.ended:
		if why := p.whyStalled(r, p.now); why != "" {
			p.reportMaintenance(trouble{reasonMoverWaits, why})
		}
	case !r.isFor(p.store), r.Upload == "" && p.hasFreshUpload():
		p.stop(r, p.now)
	default:
		p.stopAt(r, r.retryAt(), p.now)
	}
}

// isWanted reports whether the pod's job is still to be done.
func (p *pass) isWanted() bool {
	if p.run.Upload == "" {
		return len(p.all) > 0 && !p.uninstalling
	}
	b := p.backupOf(p.run.Upload)
	if b == nil || !b.Pending() {
		return false
	}
	x, _ := p.snapshotOf(b)
	return x != nil || p.run.ended || p.run.LooksOnly
}

// releaseBackups lets deleted Backups go, and deletes abandoned ones.
func (p *pass) releaseBackups() {
	for _, b := range p.all {
		if b.DeletionTimestamp != nil {
			keepsSeries := b == p.carrier() && p.care.dueAt != nil
			if p.store == nil || p.uninstalling || b.Reason() == v1alpha1.ReasonDeleted && !keepsSeries {
				p.release = append(p.release, b.UID)
			}
		} else if b.Reason() == v1alpha1.ReasonAbandoned && p.hasPassed(b.CreationTimestamp.Add(abandonedAge)) {
			p.delete = append(p.delete, b.UID)
		}
	}
}

// hasPassed also asks for a pass at that time.
func (p *pass) hasPassed(at time.Time) bool {
	if p.now.Before(at) {
		p.againAt(at, p.now)
	}
	return !p.now.Before(at)
}

// dropSnapshots deletes the snapshots that no upload needs.
func (p *pass) dropSnapshots() {
	for i := range p.snapshots {
		x := &p.snapshots[i]
		b := p.findBackup(func(b *v1alpha1.Backup) bool {
			return b.Spec.Source.Snapshot == x.Name && (!x.Taken() || isSource(x, b))
		})
		switch {
		case x.DeletionTimestamp != nil, b != nil && b.Pending():
		case b != nil, x.Taken() && p.hasPassed(takenOrCreated(x).Add(orphanAge)):
			p.drop = append(p.drop, x.Name)
		}
	}
}

// takenOrCreated is the later of both times. A restored object is younger than its content.
func takenOrCreated(x *v1alpha1.Snapshot) time.Time {
	if at := x.Status.TakenAt; at != nil && at.After(x.CreationTimestamp.Time) {
		return at.Time
	}
	return x.CreationTimestamp.Time
}
