package controller

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// backupFixture has the store "vault" for the namespace "shop", and plays operator and sidecar.
type backupFixture struct {
	fixture
	s *Server
}

func newBackupFixture(t *testing.T) backupFixture {
	base, s := answering(t)
	f := backupFixture{base, s}
	f.add(&v1alpha1.BackupStore{ObjectMeta: metav1.ObjectMeta{Name: "vault"}, Spec: v1alpha1.BackupStoreSpec{Namespaces: []string{"shop"}}})
	return f
}

func (f backupFixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f backupFixture) add(o client.Object) { f.must(f.api.Create(f.Context(), o)) }

func backupParameters(kind, name string) map[string]string {
	return map[string]string{"store": " Vault\r\n", "full": "True", kubernetesParameters + kind + "/namespace": "shop", kubernetesParameters + kind + "content/name": "of-" + name}
}

func (f backupFixture) backUp(snapshot string) (*csi.Snapshot, error) {
	r, err := f.s.CreateSnapshot(f.Context(), &csi.CreateSnapshotRequest{Name: snapshot, SourceVolumeId: name, Parameters: backupParameters("volumesnapshot", snapshot)})
	return r.GetSnapshot(), err
}

// recordAnswer is what the sidecar does after a success.
func (f backupFixture) recordAnswer(snapshot string, answer *csi.Snapshot) {
	content := &unstructured.Unstructured{Object: map[string]any{"status": map[string]any{"snapshotHandle": answer.GetSnapshotId()}}}
	content.SetGroupVersionKind(contentKind)
	content.SetName("of-" + snapshot)
	f.add(content)
}

func (f backupFixture) allBackups() []v1alpha1.Backup {
	all, err := f.s.listBackups(f.Context())
	f.must(err)
	return all
}

func (f backupFixture) localSnapshots() []v1alpha1.Snapshot {
	var all v1alpha1.SnapshotList
	f.must(f.api.List(f.Context(), &all))
	return all.Items
}

// report is what the operator does. It deletes the Snapshot of a backup that is stored.
func (f backupFixture) report(b v1alpha1.Backup, reason string) {
	ready := metav1.Condition{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: reason, Message: "details"}
	if reason == v1alpha1.ReasonStored {
		ready.Status, b.Status.Size, b.Status.TakenAt = metav1.ConditionTrue, new(resource.MustParse("1Gi")), new(metav1.Unix(1e9, 0))
		f.must(client.IgnoreNotFound(f.api.Delete(f.Context(), &v1alpha1.Snapshot{ObjectMeta: metav1.ObjectMeta{Name: b.Name}})))
	}
	meta.SetStatusCondition(&b.Status.Conditions, ready)
	f.must(f.api.Update(f.Context(), &b))
}

// forget removes a Backup at once.
func (f backupFixture) forget(b v1alpha1.Backup) {
	b.Finalizers = nil
	f.must(f.api.Update(f.Context(), &b))
	f.must(f.api.Delete(f.Context(), &b))
}

func TestBackupIsAnsweredWhenCutAndReadyWhenStored(t *testing.T) {
	f := newBackupFixture(t)
	f.add(&corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data", Labels: map[string]string{"app": "db"}}})
	f.add(&corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "by-hand"}, Status: corev1.PersistentVolumeStatus{Phase: corev1.VolumeBound},
		Spec: corev1.PersistentVolumeSpec{ClaimRef: &corev1.ObjectReference{Namespace: "shop", Name: "data"}, VolumeMode: new(corev1.PersistentVolumeBlock),
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: v1alpha1.DriverName, VolumeHandle: name}}}})
	first, err := f.backUp("s")
	if err != nil || first.GetReadyToUse() || first.GetSizeBytes() != 1<<30 || !strings.HasPrefix(first.GetSnapshotId(), "backup:vault/pvc-1-u1/") {
		t.Fatalf("first answer: %v, %v", first, err)
	}
	if c := f.allBackups()[0].Spec.Source.Claim; c.Name != "data" || c.VolumeMode != "Block" || c.Labels["app"] != "db" || !f.allBackups()[0].Spec.Source.Full {
		t.Errorf("claim: %+v", c)
	}
	listed, err := f.s.ListSnapshots(t.Context(), &csi.ListSnapshotsRequest{SourceVolumeId: name})
	if err != nil || len(listed.GetEntries()) != 1 || listed.GetEntries()[0].GetSnapshot().GetSnapshotId() != first.GetSnapshotId() {
		t.Errorf("the list must have the backup, and not its snapshot: %v, %v", listed, err)
	}

	f.report(f.allBackups()[0], "StoreUnavailable")
	_, err = f.backUp("s")
	f.wantError(err, codes.OK) // the first answer was lost, and an error would lose the ID
	f.recordAnswer("s", first)
	_, err = f.backUp("s")
	f.wantError(err, codes.FailedPrecondition, "StoreUnavailable: details")

	f.report(f.allBackups()[0], v1alpha1.ReasonStored)
	f.must(f.api.Delete(t.Context(), made(nil)))
	last, err := f.backUp("s")
	if err != nil || !last.GetReadyToUse() || last.GetSnapshotId() != first.GetSnapshotId() || len(f.localSnapshots()) > 0 {
		t.Errorf("after the upload, without the volume: %v, %v", last, err)
	}
	for range 2 {
		_, err = f.s.DeleteSnapshot(t.Context(), &csi.DeleteSnapshotRequest{SnapshotId: first.GetSnapshotId()})
		f.wantError(err, codes.OK)
	}
	if left := f.allBackups(); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

func TestAnsweredBackupIsNeverCutAgain(t *testing.T) {
	f := newBackupFixture(t)
	first, err := f.backUp("s")
	f.must(err)
	f.recordAnswer("s", first)
	f.forget(f.allBackups()[0])
	f.must(f.api.Delete(t.Context(), &f.localSnapshots()[0]))
	_, err = f.backUp("s")
	f.wantError(err, codes.FailedPrecondition, "was deleted")
	if len(f.localSnapshots()) > 0 {
		t.Error("it was cut again")
	}
}

func TestRefusedBackupLeavesNothing(t *testing.T) {
	for _, c := range []struct {
		key, value string
		code       codes.Code
		text       string
	}{
		{"store", "other", codes.FailedPrecondition, "BackupStore other does not exist"},
		{"store", "", codes.InvalidArgument, "parameter store"},
		{"store", "s3://bucket", codes.InvalidArgument, "not the name of a BackupStore"},
		{kubernetesParameters + "volumesnapshot/namespace", "shop2", codes.PermissionDenied, "spec.namespaces"},
	} {
		f := newBackupFixture(t)
		parameters := backupParameters("volumesnapshot", "s")
		parameters[c.key] = c.value
		_, err := f.s.CreateSnapshot(t.Context(), &csi.CreateSnapshotRequest{Name: "s", SourceVolumeId: name, Parameters: parameters})
		f.wantError(err, c.code, c.text)
		if len(f.localSnapshots())+len(f.allBackups()) > 0 {
			t.Errorf("%s=%s left objects", c.key, c.value)
		}
	}
}

func TestPendingBackupsAreBounded(t *testing.T) {
	f := newBackupFixture(t)
	for i := range maxPendingBackups {
		_, err := f.backUp(fmt.Sprint("s", i))
		f.must(err)
	}
	_, err := f.backUp("more")
	f.wantError(err, codes.FailedPrecondition, "the maximum")
	if n := len(f.localSnapshots()); n != maxPendingBackups {
		t.Errorf("%d snapshots", n)
	}
	f.report(f.allBackups()[0], v1alpha1.ReasonStored)
	_, err = f.backUp("more")
	f.wantError(err, codes.OK)
}

func TestBackupOfAnotherClusterIsImported(t *testing.T) {
	const id = "backup:vault/pvc-9-abc/p1"
	f := newBackupFixture(t)
	f.s.opt.PublishTimeout = 20 * time.Millisecond
	list := func(id string) ([]*csi.ListSnapshotsResponse_Entry, error) {
		r, err := f.s.ListSnapshots(t.Context(), &csi.ListSnapshotsRequest{SnapshotId: id})
		return r.GetEntries(), err
	}
	_, err := list("backup:vault/x")
	f.wantError(err, codes.InvalidArgument, "backup:STORE/SERIES/POINT")
	_, err = list("backup:other/a/b")
	f.wantError(err, codes.FailedPrecondition, "does not exist")
	_, err = list(id)
	f.wantError(err, codes.Unavailable) // Kubernetes would keep a wrong size and time
	f.report(f.allBackups()[0], v1alpha1.ReasonAbandoned)
	if found, err := list(id); err != nil || len(found) > 0 {
		t.Errorf("a backup that the bucket lacks: %v, %v", found, err)
	}
	f.report(f.allBackups()[0], v1alpha1.ReasonStored)
	found, err := list(id + "\n")
	if err != nil || len(found) != 1 || !found[0].GetSnapshot().GetReadyToUse() || found[0].GetSnapshot().GetSizeBytes() != 1<<30 {
		t.Errorf("a backup that the bucket has: %v, %v", found, err)
	}
	if all := f.allBackups(); len(all) != 1 || !all[0].Imported() || len(all[0].Finalizers) > 0 {
		t.Errorf("objects: %v", all)
	}
}

// A restored Backup object is abandoned if its point was deleted meanwhile. The bucket may still have that.
func TestAbandonedBackupDoesNotHideItsPoint(t *testing.T) {
	f := newBackupFixture(t)
	first, err := f.backUp("s")
	f.must(err)
	f.report(f.allBackups()[0], v1alpha1.ReasonAbandoned)
	f.s.opt.PublishTimeout = 20 * time.Millisecond
	_, err = f.s.readyBackup(t.Context(), first.GetSnapshotId())
	f.wantError(err, codes.Unavailable, "imported-")
	f.report(f.allBackups()[0], v1alpha1.ReasonStored)
	_, err = f.s.readyBackup(t.Context(), first.GetSnapshotId())
	f.must(err)
	f.must(f.s.deleteBackup(t.Context(), first.GetSnapshotId()))
	if left := f.allBackups(); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

func (f backupFixture) backUpGroup(g *groups) (*csi.VolumeGroupSnapshot, error) {
	q := groupRequest(name, "pvc-2")
	q.Parameters = backupParameters("volumegroupsnapshot", "g")
	r, err := g.CreateVolumeGroupSnapshot(f.Context(), q)
	return r.GetGroupSnapshot(), err
}

func TestGroupOfBackups(t *testing.T) {
	f := newBackupFixture(t)
	g := &groups{s: f.s}
	_, err := f.backUpGroup(g)
	f.wantError(err, codes.Unavailable, "being uploaded")

	// The first call ended between two Backups, and the first is uploaded by now.
	f.forget(f.allBackups()[1])
	f.report(f.allBackups()[0], v1alpha1.ReasonStored)
	_, err = f.backUpGroup(g)
	f.wantError(err, codes.Unavailable, "being uploaded")
	if all := f.allBackups(); len(all) != 2 || all[0].Spec.Source.Seq != 1 || all[1].Spec.Source.Seq != 2 {
		t.Fatalf("the members are not of one instant: %v", all)
	}

	f.report(f.allBackups()[1], v1alpha1.ReasonStored)
	done, err := f.backUpGroup(g)
	if err != nil || !done.GetReadyToUse() || len(done.GetSnapshots()) != 2 {
		t.Fatalf("%v, %v", done, err)
	}
	member := done.GetSnapshots()[0].GetSnapshotId()
	listed, err := f.s.ListSnapshots(t.Context(), &csi.ListSnapshotsRequest{SnapshotId: member})
	if err != nil || listed.GetEntries()[0].GetSnapshot().GetGroupSnapshotId() != "" {
		t.Errorf("the snapshot controller would tie a restore by this ID to the group: %v, %v", listed, err)
	}
	_, err = f.s.DeleteSnapshot(t.Context(), &csi.DeleteSnapshotRequest{SnapshotId: member})
	f.wantError(err, codes.InvalidArgument, "delete the group")
	_, err = g.GetVolumeGroupSnapshot(t.Context(), &csi.GetVolumeGroupSnapshotRequest{GroupSnapshotId: done.GetGroupSnapshotId(), SnapshotIds: []string{member}})
	f.wantError(err, codes.OK)
	_, err = g.DeleteVolumeGroupSnapshot(t.Context(), &csi.DeleteVolumeGroupSnapshotRequest{GroupSnapshotId: done.GetGroupSnapshotId()})
	if left := f.allBackups(); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}

// After a final error for a group, csi-snapshotter repeats the call without a pause.
func TestRefusedGroupOfBackupsStaysPending(t *testing.T) {
	f := newBackupFixture(t)
	f.must(f.api.Delete(t.Context(), &v1alpha1.BackupStore{ObjectMeta: metav1.ObjectMeta{Name: "vault"}}))
	g := &groups{s: f.s}
	_, err := f.backUpGroup(g)
	f.wantError(err, codes.Unavailable, "BackupStore vault does not exist")
	q := groupRequest(name, "pvc-2")
	q.Parameters = map[string]string{"store": "vault"}
	_, err = g.CreateVolumeGroupSnapshot(t.Context(), q)
	f.wantError(err, codes.FailedPrecondition) // without a content, only the caller can end the request
}

func TestFailedGroupOfBackupsLeavesNothing(t *testing.T) {
	for name, fail := range map[string]func(backupFixture){
		"a member is abandoned": func(f backupFixture) { f.report(f.allBackups()[1], v1alpha1.ReasonAbandoned) },
		"a member is deleted":   func(f backupFixture) { f.must(f.api.Delete(f.Context(), &f.allBackups()[0])) },
		"the group is deleted": func(f backupFixture) {
			content := new(unstructured.Unstructured)
			content.SetGroupVersionKind(groupContentKind)
			content.SetName("of-g")
			content.SetFinalizers([]string{"example.com/sidecar"})
			f.add(content)
			f.must(f.api.Delete(f.Context(), content))
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newBackupFixture(t)
			g := &groups{s: f.s}
			_, err := f.backUpGroup(g)
			f.wantError(err, codes.Unavailable)
			fail(f)
			_, err = f.backUpGroup(g)
			f.wantError(err, codes.FailedPrecondition)
			if len(f.localSnapshots())+len(f.allBackups()) > 0 {
				t.Error("objects are left")
			}
		})
	}
}
