package controllers_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/apitest"
	"github.com/cask-storage/cask/csi/publishcontext"
	"github.com/cask-storage/cask/internal/rules/attachments"
	"github.com/cask-storage/cask/internal/sys/waittest"
)

// growing is a claim whose volume pvc-1 is attached to node1. The test plays the node and the resizer.
type growing struct {
	*world
	claim *corev1.PersistentVolumeClaim
	class *storagev1.StorageClass
	node  client.Client
}

func gibibytes(n int) corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(fmt.Sprint(n, "Gi"))}
}

func newGrowing(t *testing.T) *growing {
	w := newWorld(t)
	w.node("node1", true)
	w.pool("default", "node1")
	g := &growing{world: w, class: &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "growing"}, Provisioner: v1alpha1.DriverName}}
	w.must(w.c.Create(t.Context(), g.class))
	w.must(w.c.Create(t.Context(), &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "pvc-1"},
		Spec: v1alpha1.VolumeSpec{Size: resource.MustParse("10Gi"), Replicas: 1, VolumeGrowth: v1alpha1.VolumeGrowth{GrowTo: "13Gi"}}}))
	w.condition("pvc-1", v1alpha1.ConditionPlaced, "Placed")
	w.target(w.pod("pvc-1-ctrl-x", "node1", v1alpha1.RoleTarget, "").Name, "node1")
	g.patch(w.get("pvc-1"), `{"spec":{"attachment":{"node":"node1","id":"a"}}}`)

	modes := []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	g.claim = &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "data", Annotations: map[string]string{"volume.kubernetes.io/storage-provisioner": v1alpha1.DriverName}},
		Spec: corev1.PersistentVolumeClaimSpec{AccessModes: modes, StorageClassName: &g.class.Name, VolumeName: "another-name",
			Resources: corev1.VolumeResourceRequirements{Requests: gibibytes(10)}}}
	w.must(w.c.Create(t.Context(), g.claim))
	w.must(w.c.Create(t.Context(), &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "another-name"}, Spec: corev1.PersistentVolumeSpec{
		AccessModes: modes, Capacity: gibibytes(10), ClaimRef: &corev1.ObjectReference{Namespace: "default", Name: "data", UID: g.claim.UID},
		PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: v1alpha1.DriverName, VolumeHandle: "pvc-1"}}}}))
	g.finishExpansion(10)

	var err error
	g.node, err = client.New(apitest.InPod(as(w.cfg, "cask-csi-node"), "cask-csi-node-a", "node1"), client.Options{Scheme: w.c.Scheme()})
	w.must(err)
	w.must(g.node.Create(t.Context(), attachments.Report{Node: "node1"}.Event(v1alpha1.Namespace, time.Now())))
	return g
}

func merge(format string, args ...any) client.Patch {
	return client.RawPatch(types.MergePatchType, fmt.Appendf(nil, format, args...))
}

func (g *growing) patch(o client.Object, format string, args ...any) {
	g.Helper()
	g.must(g.c.Patch(g.Context(), o, merge(format, args...)))
}

func (g *growing) patchStatus(o client.Object, format string, args ...any) {
	g.Helper()
	g.must(g.c.Status().Patch(g.Context(), o, merge(format, args...)))
}

func (g *growing) finishExpansion(gib int) {
	g.Helper()
	g.patch(g.get("pvc-1"), `{"spec":{"size":"%dGi"}}`, gib)
	g.patchStatus(g.get("pvc-1"), `{"status":{"size":"%dGi"}}`, gib)
	g.patchStatus(g.claim, `{"status":{"phase":"Bound","capacity":{"storage":"%dGi"}}}`, gib)
}

func (g *growing) report(gib int64, percent int) {
	g.Helper()
	report := attachments.Report{Node: "node1", Attachments: []attachments.Attachment{
		{Volume: "pvc-1", HostNQN: publishcontext.HostNQN("node1", "a"), Fullness: attachments.Fullness{Size: gib << 30, BytesPercent: percent}}}}
	g.must(g.node.Patch(g.Context(), report.Event(v1alpha1.Namespace, time.Now()), client.Merge))
}

func (g *growing) setAvailable(size string) {
	g.Helper()
	g.must(g.c.Status().Patch(g.Context(), &v1alpha1.StoragePool{ObjectMeta: metav1.ObjectMeta{Name: "default"}},
		client.RawPatch(types.JSONPatchType, fmt.Appendf(nil, `[{"op":"replace","path":"/status/nodes/0/available","value":%q}]`, size))))
}

func (g *growing) request() string {
	g.Helper()
	g.must(g.c.Get(g.Context(), client.ObjectKeyFromObject(g.claim), g.claim))
	return g.claim.Spec.Resources.Requests.Storage().String()
}

// expect waits for a reason, checks the request, and returns the message.
func (g *growing) expect(reason, request string) string {
	g.Helper()
	c := g.condition("pvc-1", v1alpha1.ConditionGrowable, reason)
	if got := g.request(); got != request {
		g.Fatalf("%s: the claim asks for %s, want %s", reason, got, request)
	}
	return c.Message
}

// TestClaimGrows runs with the rights of the operator and the node plugin.
func TestClaimGrows(t *testing.T) {
	g := newGrowing(t)
	g.expect(v1alpha1.ReasonNotExpandable, "10Gi")
	g.patch(g.class, `{"allowVolumeExpansion":true}`)
	g.expect(v1alpha1.ReasonBelowThreshold, "10Gi")

	g.setAvailable("1Gi")
	waittest.For(t, "the operator has seen the pool", func() bool {
		var pool v1alpha1.StoragePool
		g.must(g.c.Get(t.Context(), client.ObjectKey{Name: "default"}, &pool))
		return pool.Status.Available.String() == "1Gi"
	})
	quota := &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "small"},
		Spec: corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{corev1.ResourceRequestsStorage: resource.MustParse("11Gi")}}}
	g.must(g.c.Create(t.Context(), quota))
	g.patchStatus(quota, `{"status":{"hard":{"requests.storage":"11Gi"},"used":{"requests.storage":"10Gi"}}}`)
	g.report(10, 85)
	g.expect(v1alpha1.ReasonPoolFull, "10Gi")
	g.setAvailable("90Gi")
	if message := g.expect(v1alpha1.ReasonRequestRefused, "10Gi"); !strings.Contains(message, "exceeded quota: small") {
		t.Errorf("the message does not name the quota: %s", message)
	}
	g.must(g.c.Delete(t.Context(), quota))
	g.expect(v1alpha1.ReasonExpanding, "12Gi")
	if err := g.c.Patch(t.Context(), g.claim, merge(`{"spec":{"resources":{"requests":{"storage":"10Gi"}}}}`)); !apierrors.IsInvalid(err) {
		t.Fatalf("the first size is applied again: %v", err)
	}

	g.finishExpansion(12)
	version := g.claim.ResourceVersion
	if !waittest.Throughout(time.Second, func() bool { return g.request() == "12Gi" && g.claim.ResourceVersion == version }) {
		t.Fatalf("the same report has changed the claim again: it asks for %s", g.request())
	}
	g.report(12, 71)
	g.expect(v1alpha1.ReasonBelowThreshold, "12Gi")
	g.report(12, 80)
	g.expect(v1alpha1.ReasonExpanding, "13Gi")
	g.finishExpansion(13)
	g.report(13, 90)
	g.expect(v1alpha1.ReasonLimitReached, "13Gi")
	waittest.For(t, "the whole status has followed the new size", func() bool {
		v := g.get("pvc-1")
		version = v.ResourceVersion
		return meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionPlaced).ObservedGeneration == v.Generation
	})
	g.report(13, 91)
	if !waittest.Throughout(time.Second, func() bool { return g.get("pvc-1").ResourceVersion == version }) {
		t.Errorf("the Volume is written although nothing has changed for it: %+v", g.get("pvc-1").Status)
	}

	annotate := func(value string) {
		g.patch(g.claim, `{"metadata":{"annotations":{%q:%q}}}`, v1alpha1.AnnotationGrowTo, value)
	}
	annotate("20")
	g.expect(v1alpha1.ReasonInvalidGrowth, "13Gi")
	annotate("14 GiB")
	g.expect(v1alpha1.ReasonExpanding, "14Gi")
	annotate("off")
	waittest.For(t, "the condition is removed", func() bool {
		return meta.FindStatusCondition(g.get("pvc-1").Status.Conditions, v1alpha1.ConditionGrowable) == nil
	})
	g.expectEvents("Growing", "Growing", "Growing", "InvalidGrowth", "LimitReached", "NotExpandable", "PoolFull", "RequestRefused")
}

func (g *growing) expectEvents(want ...string) {
	g.Helper()
	g.eventually("events of the claim", func() string {
		var events corev1.EventList
		g.must(g.c.List(g.Context(), &events, client.MatchingFields{"involvedObject.uid": string(g.claim.UID)}))
		var reasons []string
		for _, e := range events.Items {
			reasons = append(reasons, slices.Repeat([]string{e.Reason}, int(e.Count))...)
		}
		if slices.Sort(reasons); !slices.Equal(reasons, want) {
			return fmt.Sprint(reasons)
		}
		return ""
	})
}
