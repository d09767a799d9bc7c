package volume

import (
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/conditions"
)

// TestSource is the table of pass.source.
func TestSource(t *testing.T) {
	taken := func(change func(*v1alpha1.Snapshot)) *v1alpha1.Snapshot {
		s := &v1alpha1.Snapshot{Spec: v1alpha1.SnapshotSpec{Volume: "first"}, Status: v1alpha1.SnapshotStatus{Seq: 7, UsedBy: []string{"copy"}}}
		meta.SetStatusCondition(&s.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue, Reason: "Taken"})
		change(s)
		return s
	}
	same := func(*v1alpha1.Snapshot) {}
	deleted := func(s *v1alpha1.Snapshot) { s.DeletionTimestamp = &metav1.Time{} }
	known := &v1alpha1.VolumeSourceStatus{Volume: "first", Seq: 7, Address: "10.0.0.1:4501"}
	copied := &v1alpha1.VolumeSourceStatus{Volume: "first", Seq: 7, Copied: true}
	for name, c := range map[string]struct {
		source Source
		have   *v1alpha1.VolumeSourceStatus
		want   *v1alpha1.VolumeSourceStatus
		reason string
	}{
		"missing":         {reason: "SourceMissing"},
		"deleted":         {source: Source{Snapshot: taken(deleted), Address: "10.0.0.1:4501", Key: "k"}, want: known},
		"deleted before":  {source: Source{Snapshot: taken(func(s *v1alpha1.Snapshot) { deleted(s); s.Status.UsedBy = nil })}, reason: "SourceMissing"},
		"not taken":       {source: Source{Snapshot: taken(func(s *v1alpha1.Snapshot) { s.Status.Seq = 0 })}, reason: "SourceMissing"},
		"not listed":      {source: Source{Snapshot: taken(func(s *v1alpha1.Snapshot) { s.Status.UsedBy = nil })}, reason: reasonWaitsForSource},
		"without target":  {source: Source{Snapshot: taken(same)}, reason: reasonWaitsForSource},
		"listed":          {source: Source{Snapshot: taken(same), Address: "10.0.0.1:4501", Key: "k"}, want: known},
		"known":           {source: Source{Snapshot: taken(same)}, have: known, want: known},
		"moved":           {source: Source{Snapshot: taken(same), Address: "b:1"}, have: known, want: &v1alpha1.VolumeSourceStatus{Volume: "first", Seq: 7, Address: "b:1"}},
		"deleted by then": {source: Source{Snapshot: taken(deleted)}, have: known, want: &v1alpha1.VolumeSourceStatus{Volume: "first", Seq: 7, Address: "10.0.0.1:4501", Urgent: true}},
		"copied":          {have: copied, want: copied},
	} {
		t.Run(name, func(t *testing.T) {
			v := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "copy"}}
			v.Spec.Source = &v1alpha1.VolumeSource{Snapshot: "s", Size: resource.MustParse("1Gi")}
			v.Status.Source = c.have
			p := &pass{Snapshot: &Snapshot{Volume: v, Source: c.source}, want: v.Status.DeepCopy(), found: conditions.New()}
			goesOn := p.source()
			p.conclude()
			reason := ""
			if placed := meta.FindStatusCondition(p.want.Conditions, v1alpha1.ConditionPlaced); placed != nil {
				reason = placed.Reason
			}
			if goesOn != (c.reason == "") || reason != c.reason || (p.want.Source == nil) != (c.want == nil) || c.want != nil && *p.want.Source != *c.want {
				t.Errorf("goes on %v, %s, %+v", goesOn, reason, p.want.Source)
			}
		})
	}
}
