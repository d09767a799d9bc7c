package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// answering is a Server with the volumes pvc-1 and pvc-2, whose targets answer each new
// Snapshot with the next of these reasons, and then with Taken.
func answering(t *testing.T, reasons ...string) (fixture, *Server) {
	f := newFixture(t, append(nodes(), made(nil), made(func(v *v1alpha1.Volume) { v.Name = "pvc-2" }))...)
	s, seq := f.ControllerServer.(*locked).ControllerServer.(*Server), 0
	s.opt.PublishTimeout = time.Minute
	s.opt.Client = interceptor.NewClient(f.api.(client.WithWatch), interceptor.Funcs{Create: func(ctx context.Context, c client.WithWatch, o client.Object, _ ...client.CreateOption) error {
		x, is := o.(*v1alpha1.Snapshot)
		if err := c.Create(ctx, o); err != nil || !is {
			return err
		}
		ready := metav1.Condition{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue, Reason: "Taken"}
		if seq++; seq <= len(reasons) && reasons[seq-1] != "Taken" {
			ready.Status, ready.Reason = metav1.ConditionFalse, reasons[seq-1]
		}
		x.Status = v1alpha1.SnapshotStatus{Epoch: 2, Seq: int64(seq), Size: new(resource.MustParse("1Gi")), Conditions: []metav1.Condition{ready}}
		return c.Status().Update(ctx, x)
	}})
	return f, s
}

func groupRequest(volumes ...string) *csi.CreateVolumeGroupSnapshotRequest {
	return &csi.CreateVolumeGroupSnapshotRequest{Name: "g", SourceVolumeIds: volumes}
}

// TestGroupAttempts: nothing of an attempt that has failed is used or left.
func TestGroupAttempts(t *testing.T) {
	const broken = v1alpha1.ReasonGroupInterrupted
	for _, c := range []struct {
		reasons []string
		code    codes.Code
		left    string
	}{
		{nil, codes.OK, "pvc-1/2.1pvc-2/2.2"},
		{[]string{"Taken", broken}, codes.OK, "pvc-1/2.3pvc-2/2.4"},
		{slices.Repeat([]string{broken}, 2*groupAttempts), codes.FailedPrecondition, ""},
		{[]string{broken, v1alpha1.ReasonNoRoom}, codes.FailedPrecondition, ""},
	} {
		f, s := answering(t, c.reasons...)
		g := &groups{s: s}
		_, err := g.CreateVolumeGroupSnapshot(t.Context(), groupRequest("pvc-2", name))
		f.wantError(err, c.code)
		all, err := g.members(t.Context(), "g")
		left := ""
		for _, x := range all {
			left += x.Handle()
		}
		if err != nil || left != c.left {
			t.Errorf("after %v there are %s: %v", c.reasons, left, err)
		}
	}
}

func TestGroupContract(t *testing.T) {
	f, s := answering(t)
	g, ctx, ids := &groups{s: s}, t.Context(), []string{"pvc-1/2.1", "pvc-2/2.2"}
	create := func(code codes.Code, volumes ...string) {
		t.Helper()
		_, err := g.CreateVolumeGroupSnapshot(ctx, groupRequest(volumes...))
		f.wantError(err, code)
	}
	create(codes.InvalidArgument)
	create(codes.NotFound, name, "pvc-3")
	create(codes.OK, name, "pvc-2")
	create(codes.OK, "pvc-2", name)
	create(codes.AlreadyExists, name)
	_, err := s.DeleteSnapshot(ctx, &csi.DeleteSnapshotRequest{SnapshotId: ids[0]})
	f.wantError(err, codes.InvalidArgument, "delete the group")
	_, err = g.DeleteVolumeGroupSnapshot(ctx, &csi.DeleteVolumeGroupSnapshotRequest{GroupSnapshotId: "g", SnapshotIds: ids[:1]})
	f.wantError(err, codes.InvalidArgument)
	all, _ := g.members(ctx, "g")
	f.wantError(g.delete(ctx, all[:1]), codes.OK) // a deletion that was cut off
	create(codes.FailedPrecondition, name, "pvc-2")
	for range 2 {
		_, err = g.DeleteVolumeGroupSnapshot(ctx, &csi.DeleteVolumeGroupSnapshotRequest{GroupSnapshotId: "g", SnapshotIds: ids})
		f.wantError(err, codes.OK)
	}
	if all, _ := g.members(ctx, "g"); len(all) > 0 {
		t.Errorf("left: %v", all)
	}
}

func TestFreezeParameter(t *testing.T) {
	for parameter, want := range map[string]string{"freeze= False ": "false", "freeze=true": "true", "csi.storage.k8s.io/x=y": "true",
		"freeze=never": `write "true" or "false"`, "Freeze=false": `there are "freeze", "store" and "full"`} {
		key, value, _ := strings.Cut(parameter, "=")
		r, err := parseSnapshot(&csi.CreateSnapshotRequest{Name: "s", Parameters: map[string]string{key: value}})
		if err == nil && fmt.Sprint(r.freeze) != want || err != nil && !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%s: %+v, %v", parameter, r, err)
		}
	}
}

// TestFreezeNode: admission policies let every node answer a Snapshot that does not name its node.
func TestFreezeNode(t *testing.T) {
	f, s := answering(t)
	v, _ := f.volume()
	v.Spec.Attachment = &v1alpha1.VolumeAttachment{Node: "a", ID: "id"}
	f.wantError(f.api.Update(t.Context(), &v), codes.OK)
	renamed, err := s.takeSnapshot(t.Context(), &csi.CreateSnapshotRequest{Name: "Not a name of an object", SourceVolumeId: name})
	f.wantError(err, codes.OK)
	forClone, err := s.cloned(t.Context(), name, "pvc-3")
	f.wantError(err, codes.OK)
	for other, x := range map[string]*v1alpha1.Snapshot{NameAnnotation: renamed, v1alpha1.AnnotationTemporary: forClone} {
		if x.Annotations[v1alpha1.AnnotationFreezeNode] != "a" || x.Annotations[other] == "" {
			t.Errorf("snapshot %s has the annotations %v", x.Name, x.Annotations)
		}
	}
}

func TestMetadataErrors(t *testing.T) {
	f, s := answering(t)
	_, err := s.CreateSnapshot(t.Context(), &csi.CreateSnapshotRequest{Name: "s", SourceVolumeId: name})
	v, _ := f.volume()
	v.Status.LostEpoch = 2
	f.wantError(errors.Join(err, f.api.Status().Update(t.Context(), &v)), codes.OK)
	const id = "pvc-1/2.1"
	for code, all := range map[codes.Code][]listing{
		codes.InvalidArgument:    {{}, {snapshot: id, most: -1}, {snapshot: id, base: "pvc-2/2.1"}, {snapshot: id, base: "pvc-1/2.5"}},
		codes.NotFound:           {{snapshot: "pvc-1/2.9"}, {snapshot: id, base: "other"}, {snapshot: id, base: "pvc-1/2.1x"}},
		codes.OutOfRange:         {{snapshot: id, from: -1}, {snapshot: id, from: 2 << 30}},
		codes.FailedPrecondition: {{snapshot: id, base: "pvc-1/1.1"}},
		codes.Unavailable:        {{snapshot: id}}, // it has no key yet
	} {
		for _, l := range all {
			f.wantError((&metadata{s: s}).list(t.Context(), l), code)
		}
	}
}

// TestReaders: several nodes get a read-only volume, and no other one. None gets it for writing.
func TestReaders(t *testing.T) {
	reading := func(node string) *csi.ControllerPublishVolumeRequest {
		q := publishRequest(node)
		q.VolumeCapability.AccessMode.Mode = csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY
		return q
	}
	f := newFixture(t, append(nodes(), made(nil))...)
	_, err := f.ControllerPublishVolume(t.Context(), reading("a"))
	f.wantError(err, codes.InvalidArgument, "dataSource")
	f = newFixture(t, append(nodes(), made(func(v *v1alpha1.Volume) { v.Spec.ReadOnly = true }))...)
	for _, node := range []string{"a", "b", "a"} {
		_, err = f.ControllerPublishVolume(t.Context(), reading(node))
		f.wantError(err, codes.OK)
	}
	_, err = f.ControllerPublishVolume(t.Context(), publishRequest("a"))
	f.wantError(err, codes.InvalidArgument)
	_, err = f.ControllerUnpublishVolume(t.Context(), &csi.ControllerUnpublishVolumeRequest{VolumeId: name, NodeId: "a"})
	f.wantError(err, codes.OK)
	_, err = f.DeleteVolume(t.Context(), &csi.DeleteVolumeRequest{VolumeId: name})
	f.wantError(err, codes.FailedPrecondition, "node b")
}

func TestNoAttachmentDuringRollback(t *testing.T) {
	f := newFixture(t, append(nodes(), made(func(v *v1alpha1.Volume) { v.Status.Rollback = &v1alpha1.VolumeRollback{Snapshot: "s"} }))...)
	_, err := f.ControllerPublishVolume(t.Context(), publishRequest("a"))
	f.wantError(err, codes.Unavailable, "rollback")
}

// TestDeleteUnreadySnapshot: after a revival, the target has not found it yet, or never will.
func TestDeleteUnreadySnapshot(t *testing.T) {
	unready := func(name, handle string) *v1alpha1.Snapshot {
		return &v1alpha1.Snapshot{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{v1alpha1.AnnotationHandle: handle}}}
	}
	f := newFixture(t, unready("another", "pvc-1/3.70"), unready("meant", "pvc-1/3.7"))
	_, err := f.DeleteSnapshot(t.Context(), &csi.DeleteSnapshotRequest{SnapshotId: "pvc-1/3.7"})
	var left v1alpha1.SnapshotList
	if err = errors.Join(err, f.api.List(t.Context(), &left)); err != nil || len(left.Items) != 1 || left.Items[0].Name != "another" {
		t.Errorf("%v; left: %v", err, left.Items)
	}
}
