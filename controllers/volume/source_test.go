package volume

import (
	"errors"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/event"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/conditions"
	"github.com/cask-storage/cask/pkg/replication/peer"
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
			p := &pass{State: &State{Volume: v, Source: c.source}, want: v.Status.DeepCopy(), found: conditions.New()}
			goesOn := p.source()
			p.finishPlan()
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

// TestSourceStaysCurrent: a new address or key of the source wakes its copy, which gets both,
// also when the Snapshot object is gone.
func TestSourceStaysCurrent(t *testing.T) {
	first := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "first"}}
	before := first.DeepCopy()
	first.Status.Target.Address = "10.0.0.2:4420"
	clone := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "copy"}}
	clone.Spec.Source = &v1alpha1.VolumeSource{Snapshot: "s"}
	clone.Status.Source = &v1alpha1.VolumeSourceStatus{Volume: "first", Seq: 7, Address: "10.0.0.1:4501"}
	secretOf := func(volume string) *corev1.Secret {
		return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: v1alpha1.PeerSecretName(volume)},
			Data: map[string][]byte{peer.KeyFile: []byte(peer.NewKey()), peer.SourceFile: []byte("old")}}
	}
	scheme, secret := runtime.NewScheme(), secretOf("first")
	key, err := peer.SnapshotKey(secret.Data[peer.KeyFile])
	if err := errors.Join(err, corev1.AddToScheme(scheme), v1alpha1.AddToScheme(scheme)); err != nil {
		t.Fatal(err)
	}
	api := fake.NewClientBuilder().WithScheme(scheme).WithObjects(first, clone, secret).WithIndex(first, indexConcern, listConcerns).Build()
	woken := (&Reconciler{Client: api}).listCopies(t.Context(), first)
	if !accessChanges.Update(event.UpdateEvent{ObjectOld: before, ObjectNew: first}) || len(woken) != 1 || woken[0].Name != "copy" {
		t.Errorf("the copy is not woken: %v", woken)
	}
	s := &State{Volume: clone, Peers: Peers{Secret: secretOf("copy")}}
	if err := (gatherer{cache: api, api: api, namespace: "ns"}).readSource(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	p := &pass{State: s, want: clone.Status.DeepCopy(), found: conditions.New()}
	if !p.source() || p.want.Source.Address != "10.0.0.2:4501" || len(p.plan.Update) != 1 {
		t.Fatalf("source %+v, updates %v", p.want.Source, p.plan.Update)
	}
	s.Peers.Secret, p.plan = p.plan.Update[0].(*corev1.Secret), Plan{}
	if p.source(); string(s.Peers.Secret.Data[peer.SourceFile]) != key || len(p.plan.Update) != 0 {
		t.Errorf("the key is not current after one update; then come %v", p.plan.Update)
	}
}
