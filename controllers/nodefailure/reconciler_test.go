package nodefailure

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/scheme"
)

// bench is a Reconciler on an API server in memory.
type bench struct {
	*testing.T
	*Reconciler
	events *record.FakeRecorder
	made   []string // Nodes
}

// newBench creates the objects of a State; with removed the Node is missing.
func newBench(t *testing.T, s *State, more ...client.Object) *bench {
	b := &bench{T: t, events: record.NewFakeRecorder(100)}
	objects := more
	for i := range s.Nodes {
		objects = append(objects, &s.Nodes[i])
		if name := s.Nodes[i].Name; s.Heard[name] {
			objects = append(objects, &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: corev1.NamespaceNodeLease, Name: name},
				Spec: coordinationv1.LeaseSpec{LeaseDurationSeconds: ptr.To[int32](40), RenewTime: &metav1.MicroTime{Time: time.Now()}}})
		}
	}
	for i := range s.Volumes {
		objects = append(objects, &s.Volumes[i])
	}
	for i := range s.PVs {
		objects = append(objects, &s.PVs[i])
	}
	for i := range s.Attachments {
		s.Attachments[i].Name = fmt.Sprint("va", i)
		objects = append(objects, &s.Attachments[i])
	}
	for i := range s.Pods {
		s.Pods[i].Spec.NodeName = "dead"
		objects = append(objects, &s.Pods[i])
	}
	c := fake.NewClientBuilder().WithScheme(scheme.New()).WithObjects(objects...).WithStatusSubresource(&corev1.Node{}, &corev1.Pod{}, &v1alpha1.Volume{}).
		WithIndex(&corev1.Pod{}, "spec.nodeName", func(o client.Object) []string { return []string{o.(*corev1.Pod).Spec.NodeName} }).
		WithIndex(&v1alpha1.Volume{}, indexUser, listUsers).
		WithInterceptorFuncs(interceptor.Funcs{Create: func(ctx context.Context, c client.WithWatch, o client.Object, opts ...client.CreateOption) error {
			b.made = append(b.made, o.GetName())
			o.SetUID("moment")
			return c.Create(ctx, o, opts...)
		}}).Build()
	b.Reconciler = &Reconciler{Client: c, API: c, Events: b.events, Grace: time.Nanosecond, Namespace: v1alpha1.Namespace}
	return b
}

func (b *bench) pass() time.Duration {
	b.Helper()
	r, err := b.Reconcile(b.Context(), ctrl.Request{NamespacedName: client.ObjectKey{Name: "dead"}})
	if err != nil {
		b.Fatal(err)
	}
	return r.RequeueAfter
}

func (b *bench) exists(o client.Object) bool {
	b.Helper()
	err := b.Client.Get(b.Context(), client.ObjectKeyFromObject(o), o)
	if err != nil && !apierrors.IsNotFound(err) {
		b.Fatal(err)
	}
	return err == nil
}

// TestOnlyFencedMoves: of a lost node's pods only that one is deleted whose volume is
// fenced, and nothing else that runs there is touched.
func TestOnlyFencedMoves(t *testing.T) {
	s := withdrawn()
	s.Pods = append(s.Pods, *pod("queue"), *pod("web"))
	b := newBench(t, s)
	b.pass()
	n := node("dead", "")
	if !b.exists(n) || len(n.Spec.Taints) != 1 || n.Spec.Taints[0].Key != corev1.TaintNodeUnreachable {
		t.Errorf("the node has taints %+v: they move all its pods", n.Spec.Taints)
	}
	if want := []corev1.UniqueVolumeName{"kubernetes.io/csi/csi.cask.storage^w"}; !slices.Equal(n.Status.VolumesInUse, want) {
		t.Errorf("in use are %v, want %v", n.Status.VolumesInUse, want)
	}
	if b.exists(pod("app")) || !b.exists(pod("queue")) || !b.exists(pod("web")) {
		t.Error("another pod than the fenced one was deleted")
	}
}

// TestRemovedNode: Kubernetes learns that a removed node has nothing mounted.
func TestRemovedNode(t *testing.T) {
	s := withdrawn()
	s.removed()
	b := newBench(t, s)
	b.pass() // the grace period begins when that is seen
	b.pass()
	if b.exists(pod("app")) || b.exists(node("dead", "")) || !slices.Equal(b.made, []string{"dead"}) {
		t.Errorf("made Nodes %v; the pod is there: %v; the Node is: %v", b.made, b.exists(pod("app")), b.exists(node("dead", "")))
	}
	if b.pass(); len(b.made) != 1 {
		t.Error("it is told again and again")
	}
}

// TestRemovedNodeReturns: a Node that a kubelet has taken over is its own.
func TestRemovedNodeReturns(t *testing.T) {
	s := withdrawn()
	s.removed()
	left := node("dead", corev1.ConditionUnknown)
	left.Annotations = map[string]string{annotationRecall: "x"}
	left.Labels = map[string]string{corev1.LabelHostname: "dead"}
	b := newBench(t, s, left)
	if b.pass(); !b.exists(left) {
		t.Error("the Node of a kubelet was deleted")
	}
	delete(left.Labels, corev1.LabelHostname)
	if err := b.Client.Update(t.Context(), left); err != nil {
		t.Fatal(err)
	}
	if b.pass(); b.exists(left) {
		t.Error("a Node that was to exist for a moment stays")
	}
}

// TestSaidOnce: what stands is told once, until it changes.
func TestSaidOnce(t *testing.T) {
	s := lost(time.Minute)
	s.Heard = nil
	b := newBench(t, s)
	for range 3 {
		if again := b.pass(); again != recheck {
			t.Errorf("again in %v", again)
		}
	}
	close(b.events.Events)
	n := 0
	for e := range b.events.Events {
		n++
		if !strings.Contains(e, "WaitingForFence") || !strings.Contains(e, "3 of 3 nodes") {
			t.Errorf("event %q", e)
		}
	}
	if n != 1 {
		t.Errorf("%d events", n)
	}
}

// TestHear: kubelets are heard of by their leases, whatever their clocks say.
func TestHear(t *testing.T) {
	var m memory
	lease := func(renewed time.Time) []coordinationv1.Lease {
		return []coordinationv1.Lease{{ObjectMeta: metav1.ObjectMeta{Name: "n"}, Spec: coordinationv1.LeaseSpec{
			LeaseDurationSeconds: ptr.To[int32](40), RenewTime: &metav1.MicroTime{Time: renewed}}}}
	}
	hour := now.Add(-time.Hour) // of a clock that is slow
	for i, step := range []struct {
		after   time.Duration
		renewed time.Time
		heard   bool
	}{
		{0, hour, false},
		{5 * time.Second, hour, false},
		{10 * time.Second, hour.Add(10 * time.Second), true},
		{29 * time.Second, hour.Add(10 * time.Second), true},
		{30 * time.Second, hour.Add(10 * time.Second), false},
		{10 * time.Minute, hour.Add(10 * time.Minute), false}, // no pass in between
		{11 * time.Minute, now.Add(11 * time.Minute), true},
	} {
		if heard := m.observeLeases(lease(step.renewed), now.Add(step.after))["n"]; heard != step.heard {
			t.Errorf("step %d: heard of %v", i, heard)
		}
	}
}
