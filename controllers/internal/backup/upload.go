package backup

import (
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/movers"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/backups"
	"github.com/cask-storage/cask/internal/rules/mover"
)

const (
	progressInterval = 15 * time.Second // how often a mover is asked, and so the status written
	maxBases         = 8
)

// head is the next backup to upload. They go in order, so that each is the base of the next.
func (p *pass) head() *v1alpha1.Backup { return p.findBackup((*v1alpha1.Backup).Pending) }

func isSource(x *v1alpha1.Snapshot, b *v1alpha1.Backup) bool {
	from := b.Spec.Source
	return x.Spec.Volume == from.Volume && x.Status.Epoch == from.Epoch && x.Status.Seq == from.Seq
}

// snapshotOf returns the Snapshot of a Backup if it can be read. If it cannot, gone says whether
// that is final.
func (p *pass) snapshotOf(b *v1alpha1.Backup) (x *v1alpha1.Snapshot, gone bool) {
	i := slices.IndexFunc(p.snapshots, func(x v1alpha1.Snapshot) bool { return x.Name == b.Spec.Source.Snapshot })
	if i < 0 {
		return nil, true
	}
	switch x = &p.snapshots[i]; {
	case x.DeletionTimestamp != nil, x.Taken() && !isSource(x, b):
		return nil, true
	case !x.Taken():
		return nil, false
	}
	return x, false
}

// sourceTrouble says why a mover could not read a snapshot now.
func (p *pass) sourceTrouble(b *v1alpha1.Backup) trouble {
	from := b.Spec.Source
	if x, _ := p.snapshotOf(b); x == nil {
		return trouble{mover.ReasonSource, fmt.Sprintf("snapshot %s is not ready; see kubectl describe snapshots.cask.storage %[1]s", from.Snapshot)}
	}
	if p.volume == nil || movers.SnapshotsAddress(p.volume) == "" || meta.IsStatusConditionFalse(p.volume.Status.Conditions, v1alpha1.ConditionServing) {
		return trouble{reasonVolumeDown, fmt.Sprintf("volume %s does not serve; see kubectl cask explain %[1]s", from.Volume)}
	}
	return trouble{}
}

// planUpload returns the next backup, and its mover unless something is in the way.
func (p *pass) planUpload() (*v1alpha1.Backup, *resources.Mover) {
	b := p.head()
	if b == nil {
		return nil, nil
	}
	_, gone := p.snapshotOf(b)
	why := p.storeTrouble()
	if !why.exists() && !gone {
		why = p.sourceTrouble(b)
	}
	if why.exists() {
		p.reportUpload(b, why)
		return b, nil
	}
	task, sources := mover.Upload{Series: b.Spec.Series, Point: b.Spec.Point}, []string(nil)
	if !gone {
		task, sources = buildUpload(b, p.volume), []string{p.volume.Name}
		task.Bases = p.listBases(b)
	}
	m := p.newMover(mover.CommandUpload, task)
	m.Sources, m.Identity = sources, b.Reason() == mover.ReasonKey
	return b, withJob(m, job{Upload: b.UID, LooksOnly: gone, Attempt: b.Status.Failures + 1})
}

// listBases returns the newest points before that of b. One that the bucket lacks does no harm.
func (p *pass) listBases(b *v1alpha1.Backup) (points []string) {
	end := slices.Index(p.all, b)
	for _, earlier := range p.all[max(0, end-maxBases):end] {
		points = append(points, earlier.Spec.Point)
	}
	return points
}

func buildUpload(b *v1alpha1.Backup, v *v1alpha1.Volume) mover.Upload {
	from := b.Spec.Source
	spec := backups.SettingsOf(v)
	spec.Size = from.Size
	return mover.Upload{
		Series: b.Spec.Series, Point: b.Spec.Point, Address: movers.SnapshotsAddress(v),
		Origin:    backups.Origin{Claim: from.Claim, Volume: from.Volume, Spec: spec, Epoch: from.Epoch, Seq: from.Seq},
		VolumeUID: string(v.UID), LostEpoch: v.Status.LostEpoch, Full: from.Full,
		Size: from.Size.Value(), TakenAt: from.TakenAt.Time, Group: b.Labels[v1alpha1.LabelGroup], GroupSize: from.GroupSize,
	}
}

// reportUpload sets Ready. The reason of a mover's failure stays until the next one makes progress.
func (p *pass) reportUpload(b *v1alpha1.Backup, t trouble) {
	isRoutine := t.reason == v1alpha1.ReasonQueued || t.reason == v1alpha1.ReasonUploading
	isOfMover := b.InTrouble() && !slices.Contains([]string{reasonStoreMissing, reasonStoreNotReady, reasonMoverWaits, reasonVolumeDown}, b.Reason())
	if !isRoutine || b.Status.Failures == 0 || !isOfMover {
		setNotReady(b, t)
	}
}

// hasFreshUpload reports whether an upload could start that has not failed yet.
func (p *pass) hasFreshUpload() bool {
	b, m := p.planUpload()
	return m != nil && b.Status.Failures == 0 && !p.isOverdue()
}

func (p *pass) followUpload(b *v1alpha1.Backup) {
	if !p.run.LooksOnly {
		p.uploading = b.Spec.Source.Snapshot
	}
	p.againAt(p.now.Add(progressInterval), p.now)
	st, seen := &b.Status, p.progress
	switch why := p.whyStalled(p.run, p.now); {
	case why != "":
		p.reportUpload(b, trouble{reasonMoverWaits, why})
	case seen != nil && seen.Read+seen.Sent > 0 && (seen.Read != st.ReadBytes || seen.Sent != st.SentBytes):
		st.ReadBytes, st.SentBytes, st.ProgressAt = seen.Read, seen.Sent, &metav1.Time{Time: p.now}
		setNotReady(b, trouble{v1alpha1.ReasonUploading, fmt.Sprintf("pod %s is at %d%% of the volume, and has sent %d MiB",
			p.run.pod.Name, seen.Position*100/max(st.Size.Value(), 1), seen.Sent>>20)})
	case b.Reason() != v1alpha1.ReasonUploading:
		p.reportUpload(b, trouble{v1alpha1.ReasonUploading, "pod " + p.run.pod.Name + " uploads it"})
	}
}

func (p *pass) recordUpload() {
	r, b := p.run, p.backupOf(p.run.Upload)
	if b == nil || !b.Pending() {
		return
	}
	var found mover.Described
	_, gone := p.snapshotOf(b)
	switch {
	case !r.report.Failed():
		_ = r.report.Decode(&found) // the figures are for people
		setStored(b, found)
		p.care.dueBy(r.endedAt.Add(p.interval()))
	case r.report.Reason == mover.ReasonNotFound && r.LooksOnly && gone:
		setNotReady(b, trouble{v1alpha1.ReasonAbandoned, "the bucket lacks it or has it as deleted, and its snapshot is gone; delete the VolumeSnapshot, and create another one"})
	default:
		b.Status.Failures = r.Attempt
		setNotReady(b, r.trouble())
	}
}

func setStored(b *v1alpha1.Backup, found mover.Described) {
	st := &b.Status
	st.ReadBytes, st.SentBytes, st.LostBytes, st.ProgressAt = found.Read, found.Sent, found.Lost, nil
	message := "BackupStore " + b.Spec.Store + " has it"
	if found.Lost > 0 {
		message += fmt.Sprintf(", without %s that no replica could read; repair the volume, and take another backup", resource.NewQuantity(found.Lost, resource.BinarySI))
	}
	meta.SetStatusCondition(&st.Conditions, metav1.Condition{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonStored, Message: message})
}

// explainQueue gives a reason to each backup that has no mover yet.
func (p *pass) explainQueue() {
	head := p.head()
	for _, b := range p.all {
		switch {
		case !b.Pending(), b == head && b.Reason() != "":
		case b == head:
			setNotReady(b, trouble{v1alpha1.ReasonQueued, "it waits for its mover"})
		case head.InTrouble():
			c := meta.FindStatusCondition(head.Status.Conditions, v1alpha1.ConditionReady)
			setNotReady(b, trouble{c.Reason, "it waits for backup " + head.Name + ": " + c.Message})
		default:
			setNotReady(b, trouble{v1alpha1.ReasonQueued, "it waits for backup " + head.Name})
		}
	}
}
