package explain

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// Snapshot is one of Cask's, with the name that its user knows.
type Snapshot struct {
	v1alpha1.Snapshot
	Known string // namespace/name of its VolumeSnapshot; empty when it has none
}

// Snapshots lists all snapshots by volume, the oldest first.
func Snapshots(ctx context.Context, c client.Reader) ([]Snapshot, error) {
	var own v1alpha1.SnapshotList
	if err := c.List(ctx, &own); err != nil {
		return nil, fmt.Errorf("list Snapshots: %w", err)
	}
	contents := unstructured.UnstructuredList{Object: map[string]any{"apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshotContentList"}}
	if err := c.List(ctx, &contents); err != nil && !meta.IsNoMatchError(err) {
		return nil, fmt.Errorf("list VolumeSnapshotContents: %w", err)
	}
	known := map[string]string{}
	for _, o := range contents.Items {
		handle, _, _ := unstructured.NestedString(o.Object, "status", "snapshotHandle")
		ref, _, _ := unstructured.NestedStringMap(o.Object, "spec", "volumeSnapshotRef")
		known[handle] = ref["namespace"] + "/" + ref["name"]
	}
	var all []Snapshot
	for _, s := range own.Items {
		all = append(all, Snapshot{s, known[s.Handle()]})
	}
	slices.SortFunc(all, func(a, b Snapshot) int {
		return cmp.Or(cmp.Compare(a.Spec.Volume, b.Spec.Volume), cmp.Compare(a.Status.Seq, b.Status.Seq))
	})
	return all, nil
}

// FindSnapshot finds a snapshot that is ready, by its own name or that of its VolumeSnapshot.
func FindSnapshot(ctx context.Context, c client.Reader, n Name) (*v1alpha1.Snapshot, error) {
	all, err := Snapshots(ctx, c)
	for _, s := range all {
		if n.Name != "" && slices.Contains([]string{s.Name, s.Known, strings.TrimPrefix(s.Known, n.Namespace+"/")}, n.Name) && s.Taken() && s.DeletionTimestamp == nil {
			return &s.Snapshot, nil
		}
	}
	return nil, cmp.Or(err, fmt.Errorf("snapshot %q: %w among those that are ready; see: cask snapshots", n.Name, ErrNotFound))
}

// WriteSnapshots prints a table.
func WriteSnapshots(w io.Writer, all []Snapshot) error {
	p, now := &printer{w: w}, &Facts{Now: time.Now()}
	if len(all) == 0 {
		p.line("There are no snapshots.")
		return p.err
	}
	rows := []string{"NAME\tVOLUME\tSTATE\tSIZE\tFROZEN\tGROUP\tREAD BY\tAGE"}
	for _, s := range all {
		state := s.Status.Step
		if c := meta.FindStatusCondition(s.Status.Conditions, v1alpha1.ConditionReady); c != nil {
			state = c.Reason
		}
		rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%s\t%t\t%s\t%s\t%s", cmp.Or(s.Known, s.Name), s.Spec.Volume, dash(state), human(ptr.Deref(s.Status.Size, resource.Quantity{})),
			s.Status.Frozen, dash(s.Labels[v1alpha1.LabelGroup]), dash(strings.Join(s.Status.UsedBy, ",")), now.age(s.CreationTimestamp.Time)))
	}
	p.table(rows)
	return p.err
}

// source says what a copy still depends on.
func (p *printer) source(v *v1alpha1.Volume) {
	from := v.Status.Source
	if !v.Copying() || from == nil {
		return
	}
	p.line("\nSource")
	if id := v.RestoresFrom(); id != "" {
		p.line("  %s of %s are still read from %s; such reads wait while its store is unavailable",
			human(ptr.Deref(from.Remaining, v.Spec.Source.Size)), human(v.Spec.Source.Size), id)
		return
	}
	p.line("  %s of %s are still read from snapshot %s of volume %s; such reads wait while that volume is unavailable",
		human(ptr.Deref(from.Remaining, v.Spec.Source.Size)), human(v.Spec.Source.Size), v.Spec.Source.Snapshot, from.Volume)
	if v.Linked() && !from.Urgent {
		p.line("  linked: the rest is copied when the source is deleted")
	}
}

func rollbackFindings(f *Facts) []Finding {
	v := f.Volume
	if v == nil {
		return nil
	}
	switch r := v.Status.Rollback; {
	case v.RollingBack():
		return one("wait; pods get the volume afterwards", "The volume is being rolled back to snapshot %s.", r.Snapshot)
	case v.Mixed():
		return one(v.MixedRemedy(), "A rollback did not finish, so the volume may have a mixture of old and new content. "+
			"It gets no new attachment and no snapshot.")
	case v.NotWholeReason() != "":
		return one("wait; pods get the volume afterwards", "A rollback was withdrawn. The target finishes or undoes it.")
	case r != nil && r.Failed != "":
		return one("follow the message", "The last rollback, to snapshot %s, has failed: %s", dash(r.Snapshot), r.Failed)
	}
	return nil
}
