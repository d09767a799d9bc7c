package volume

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/scheme"
)

// deleted is a serving volume that was then deleted.
func deleted(t *testing.T) *bench {
	b := newBench(t)
	b.serve()
	now := metav1.Now()
	b.s.Volume.DeletionTimestamp = &now
	return b
}

func claimed(phase corev1.PersistentVolumePhase, policy corev1.PersistentVolumeReclaimPolicy) *corev1.PersistentVolume {
	return &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: "data"},
		Spec: corev1.PersistentVolumeSpec{
			PersistentVolumeReclaimPolicy: policy,
			ClaimRef:                      &corev1.ObjectReference{Namespace: "shop", Name: "db"},
		},
		Status: corev1.PersistentVolumeStatus{Phase: phase},
	}
}

// TestDeletionRefused: while it is, the volume is kept up as ever.
func TestDeletionRefused(t *testing.T) {
	for _, tc := range []struct {
		name, reason, want string
		edit               func(*State)
	}{
		{"attached", "Attached", "attached to node node1", func(s *State) {
			s.Volume.Spec.Attachment = &v1alpha1.VolumeAttachment{Node: "node1", ID: "a"}
		}},
		{"mounted as a share", "Attached", "attached to node node2", func(s *State) {
			s.Volume.Spec.Clients = v1alpha1.Hosts{{VolumeAttachment: v1alpha1.VolumeAttachment{Node: "node2", ID: "a"}}}
		}},
		{"claimed", "PersistentVolumeInUse", "shop/db", func(s *State) { s.PV = claimed(corev1.VolumeBound, corev1.PersistentVolumeReclaimDelete) }},
		{"to be claimed", "PersistentVolumeInUse", "Available", func(s *State) { s.PV = claimed(corev1.VolumeAvailable, corev1.PersistentVolumeReclaimDelete) }},
		{"retained", "PersistentVolumeRetained", "policy of PersistentVolume data is Retain", func(s *State) { s.PV = claimed(corev1.VolumeReleased, corev1.PersistentVolumeReclaimRetain) }},
		{"uninstalling", "Uninstalling", "uninstalling does not delete data", func(s *State) { s.Uninstalling = true }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			b := deleted(t)
			tc.edit(b.s)
			delete(b.s.Deployments, "pvc-1-ctrl") // to be made again
			b.settle()
			b.condition(v1alpha1.ConditionDeleting, tc.reason)
			c := meta.FindStatusCondition(b.s.Volume.Status.Conditions, v1alpha1.ConditionDeleting)
			if c.Status != metav1.ConditionFalse || !strings.Contains(c.Message, tc.want) {
				t.Errorf("condition %+v", c)
			}
			if plan, _ := b.pass(); plan.Again == 0 {
				t.Error("what refuses it may disappear without an event, and no pass follows")
			}
			if len(b.s.Deployments) != 4 || len(b.s.Volume.Finalizers) != 1 || b.s.Volume.Releasing() {
				t.Error("the volume is not kept up")
			}
		})
	}
}

// TestDeletionAsksTheRightPersistentVolume: those with the volume's handle are
// asked, whatever their names are, and one that keeps the data is enough.
func TestDeletionAsksTheRightPersistentVolume(t *testing.T) {
	of := func(name, handle string, p *corev1.PersistentVolume) client.Object {
		p.Name, p.Spec.CSI = name, &corev1.CSIPersistentVolumeSource{Driver: v1alpha1.DriverName, VolumeHandle: handle}
		return p
	}
	released := func() *corev1.PersistentVolume {
		return claimed(corev1.VolumeReleased, corev1.PersistentVolumeReclaimDelete)
	}
	retained := func() *corev1.PersistentVolume {
		return claimed(corev1.VolumeReleased, corev1.PersistentVolumeReclaimRetain)
	}
	for _, tc := range []struct {
		name, reason string
		pvs          []client.Object
	}{
		{"none", "", nil},
		{"of another name", "PersistentVolumeRetained", []client.Object{of("archive", "pvc-1", retained())}},
		{"the second of two", "PersistentVolumeRetained", []client.Object{of("a", "pvc-1", released()), of("b", "pvc-1", retained())}},
		{"the disk of its share", "", []client.Object{of("pvc-1-share", v1alpha1.DiskHandle("pvc-1"), retained())}},
		{"all let go", "", []client.Object{of("a", "pvc-1", released()), of("pvc-1", "pvc-1", released())}},
		{"another volume's, of this one's name", "", []client.Object{of("pvc-1", "pvc-2", retained())}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			b := deleted(t)
			api := fake.NewClientBuilder().WithScheme(scheme.New()).WithObjects(tc.pvs...).Build()
			if err := (gatherer{cache: api, api: api}).readDeletionBlockers(t.Context(), b.s); err != nil {
				t.Fatal(err)
			}
			if reason, message := (&pass{State: b.s}).refuseDeletion(); reason != tc.reason {
				t.Errorf("refused because of %q, want %q: %s", reason, tc.reason, message)
			}
		})
	}
}

// TestKeptVolumeGetsReplicas: a deletion cannot be taken back in Kubernetes, so a
// volume may live for years with a refused one. It must not wear away.
func TestKeptVolumeGetsReplicas(t *testing.T) {
	b := deleted(t)
	b.s.PV = claimed(corev1.VolumeBound, corev1.PersistentVolumeReclaimDelete)
	b.s.Nodes[0] = testNode("node9", corev1.ConditionTrue) // node0 has left the cluster
	b.s.Pools[0].Status.Nodes[0].Name = "node9"
	b.settle()
	replicas := b.s.Volume.Status.Replicas
	if last := replicas[len(replicas)-1]; len(replicas) != 4 || last.Node != "node9" || last.Leaving != "" {
		t.Errorf("replicas %+v", replicas)
	}
}

// TestDeletion goes through the stages; each waits for the one before.
func TestDeletion(t *testing.T) {
	b := deleted(t)
	b.s.PV = claimed(corev1.VolumeReleased, corev1.PersistentVolumeReclaimDelete)
	b.settle()
	b.condition(v1alpha1.ConditionDeleting, "StoppingTarget")
	if b.s.Volume.Status.State != v1alpha1.VolumeDeleting || len(b.s.Deployments) != 3 {
		t.Errorf("state %s, %d deployments", b.s.Volume.Status.State, len(b.s.Deployments))
	}
	b.gone("ctrl")
	b.settle()
	b.condition(v1alpha1.ConditionDeleting, "StoppingReplicas")
	b.gone("rep-r0", "rep-r1")
	b.s.Nodes[2] = testNode("node2", corev1.ConditionUnknown)
	b.settle()
	b.condition(v1alpha1.ConditionDeleting, "StoppingReplicas")
	c := meta.FindStatusCondition(b.s.Volume.Status.Conditions, v1alpha1.ConditionDeleting)
	if !strings.Contains(c.Message, "rep-r2 (node node2 is not ready: bring it back or remove it from the cluster)") || b.s.Volume.Releasing() {
		t.Errorf("condition %+v", c)
	}
	b.gone("rep-r2")
	b.settle()
	b.condition(v1alpha1.ConditionDeleting, v1alpha1.ReasonReleasingExtents)
	if !b.s.Volume.Releasing() {
		t.Error("the IO containers are not told")
	}
	for i := range b.s.Volume.Status.Replicas[:2] {
		b.s.Volume.Status.Replicas[i].Released = true
		b.settle()
		if len(b.s.Volume.Finalizers) == 0 {
			t.Fatal("let go before every extent was released")
		}
	}
	b.s.Nodes = b.s.Nodes[:2] // the last node is taken out of the cluster
	b.settle()
	if len(b.s.Volume.Finalizers) != 0 {
		t.Errorf("finalizers %v", b.s.Volume.Finalizers)
	}
}

// TestReleasingIsFinal: once extents are being deleted, nothing starts pods on
// them again.
func TestReleasingIsFinal(t *testing.T) {
	b := deleted(t)
	b.s.Pods = nil
	b.settle()
	if !b.s.Volume.Releasing() {
		t.Fatal("not releasing")
	}
	b.s.Volume.Spec.Attachment = &v1alpha1.VolumeAttachment{Node: "node1", ID: "late"}
	b.settle()
	if !b.s.Volume.Releasing() || len(b.s.Deployments) > 0 {
		t.Errorf("%d deployments", len(b.s.Deployments))
	}
}

// TestDeleteUnplaced: a volume that never had a place goes at once.
func TestDeleteUnplaced(t *testing.T) {
	b := newBench(t)
	b.s.Pools = nil
	b.settle()
	now := metav1.Now()
	b.s.Volume.DeletionTimestamp = &now
	b.settle()
	if len(b.s.Volume.Finalizers) != 0 {
		t.Errorf("finalizers %v", b.s.Volume.Finalizers)
	}
}

func (b *bench) gone(pods ...string) {
	b.s.Pods = slices.DeleteFunc(b.s.Pods, func(p corev1.Pod) bool { return slices.Contains(pods, p.Name) })
}
