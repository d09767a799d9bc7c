package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/description"
)

// planSnapshots gives each snapshot in the best extent an object: without one it could never be
// deleted. The target looks each one up by its annotations, and never takes it again.
func (p *planner) planSnapshots(f *found) {
	described := map[string]description.Snapshot{}
	if f.newest != nil {
		for _, d := range f.newest.about.Snapshots {
			described[d.StoredAs] = d
		}
	}
	for _, stored := range f.best.Report.Snapshots {
		if uuid.Validate(stored.Name) != nil { // the target's own
			continue
		}
		seq := int64(min(stored.Seq, 1<<62)) //nolint:gosec // bounded
		d := described[stored.Name]
		if d.Seq != seq {
			epoch := int64(min(f.best.Report.History.EpochOf(stored.Seq), 1<<62)) //nolint:gosec // bounded
			d = description.Snapshot{StoredAs: stored.Name, Epoch: max(epoch, 1), Seq: seq}
		}
		if d.Name == "" || p.snapshotNames[d.Name] {
			d.Name = nameBySeq(f.Name, seq)
		}
		for _, have := range p.snapshotsOf[f.Name] {
			if have.Annotations[v1alpha1.AnnotationFirstUID] == d.StoredAs || seqOf(have) == seq {
				d.Name = have.Name
			}
		}
		s := buildSnapshot(f.Name, d)
		if f.newest != nil && f.newest.about.Binding != nil {
			s.VolumeMode = cmp.Or(f.newest.about.Binding.VolumeMode, corev1.PersistentVolumeFilesystem)
		}
		p.snapshotNames[s.Name], f.Snapshots = true, append(f.Snapshots, s)
	}
}

func nameBySeq(volume string, seq int64) string { return fmt.Sprintf("%s-%d", volume, seq) }

// seqOf reads the annotation with the handle. It returns 0 without one.
func seqOf(s *v1alpha1.Snapshot) (seq int64) {
	_, position, _ := strings.Cut(s.Annotations[v1alpha1.AnnotationHandle], "/")
	_, _ = fmt.Sscanf(position, "%d.%d", new(int64), &seq)
	return seq
}

func buildSnapshot(volume string, d description.Snapshot) *Snapshot {
	handle := fmt.Sprintf("%s/%d.%d", volume, d.Epoch, d.Seq)
	annotations := map[string]string{v1alpha1.AnnotationFirstUID: d.StoredAs, v1alpha1.AnnotationHandle: handle}
	if !d.TakenAt.IsZero() {
		annotations[v1alpha1.AnnotationTakenAt] = d.TakenAt.UTC().Format(time.RFC3339)
	}
	if d.VolumeSnapshot != "" {
		annotations[v1alpha1.AnnotationVolumeSnapshot] = d.VolumeSnapshot
	}
	return &Snapshot{Name: d.Name, Handle: handle, VolumeSnapshot: d.VolumeSnapshot, Object: &v1alpha1.Snapshot{
		ObjectMeta: metav1.ObjectMeta{Name: d.Name, Annotations: annotations}, Spec: v1alpha1.SnapshotSpec{Volume: volume}}}
}

// shareVolumeSnapshotNames gives a name that was used twice to the later snapshot.
func (p *planner) shareVolumeSnapshotNames() {
	var all []*Snapshot
	for _, f := range p.found {
		all = append(all, f.Snapshots...)
	}
	slices.SortStableFunc(all, func(a, b *Snapshot) int {
		return cmp.Compare(b.Object.Annotations[v1alpha1.AnnotationTakenAt], a.Object.Annotations[v1alpha1.AnnotationTakenAt])
	})
	taken := map[string]bool{}
	for _, s := range all {
		if taken[s.VolumeSnapshot] {
			s.VolumeSnapshot = ""
			delete(s.Object.Annotations, v1alpha1.AnnotationVolumeSnapshot)
		}
		taken[s.VolumeSnapshot] = true
	}
}

// linkCopies gives each unfinished clone the name that its source has after the recovery.
func (p *planner) linkCopies() {
	for _, f := range p.found {
		if f.Object == nil || f.Object.Spec.Source == nil || p.volumes[f.Name] != nil {
			continue
		}
		from := f.findSource()
		if from == nil {
			continue
		}
		snapshot, available := p.findSnapshot(*from)
		switch source := f.Object.Spec.Source; {
		case snapshot != nil:
			if source.Snapshot == v1alpha1.ClonePrefix+f.Name && snapshot.UID == "" {
				snapshot.Annotations[v1alpha1.AnnotationTemporary] = f.Name
			}
			source.Snapshot = snapshot.Name
		case f.newest == nil:
			source.Snapshot = nameBySeq(from.Volume, from.Seq)
		}
		if !available {
			f.note("it is an unfinished copy of a snapshot of volume %s: reads of the rest wait until that is recovered too", from.Volume)
		}
	}
}

// findSource returns nil for a copy that needs no snapshot of another volume.
func (f *found) findSource() *description.Source {
	head := f.best.Report.Copy
	switch {
	case head != nil && head.Copied, f.Object.Spec.Source.FromBackup():
		return nil
	case f.newest != nil:
		return f.newest.about.Source
	}
	var from description.Source
	if _, err := fmt.Sscanf(strings.Replace(head.Source, ",", "", 1), "volume %s cask:seq %d", &from.Volume, &from.Seq); err != nil {
		return nil
	}
	return &from
}

// findSnapshot returns the object of a snapshot or nil, and whether it exists after this recovery.
func (p *planner) findSnapshot(from description.Source) (_ *v1alpha1.Snapshot, available bool) {
	for _, s := range p.snapshotsOf[from.Volume] {
		if seqOf(s) == from.Seq {
			return s, true
		}
	}
	for _, f := range p.found {
		if f.Name != from.Volume {
			continue
		}
		for _, s := range f.Snapshots {
			if seqOf(s.Object) == from.Seq {
				return s.Object, f.Acts() && (f.named || len(p.Only) == 0)
			}
		}
	}
	return nil, false
}
