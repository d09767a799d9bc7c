package controller

import (
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/publishcontext"
)

func manyFiles() *csi.VolumeCapability {
	c := writer()
	c.AccessMode.Mode = csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER
	return c
}

func manyBlocks() *csi.VolumeCapability {
	c := manyFiles()
	c.AccessType = &csi.VolumeCapability_Block{Block: &csi.VolumeCapability_BlockVolume{}}
	return c
}

func (f fixture) publishAs(handle, node string, c *csi.VolumeCapability) (publishcontext.Context, error) {
	r, err := f.ControllerPublishVolume(f.Context(), &csi.ControllerPublishVolumeRequest{VolumeId: handle, NodeId: node, VolumeCapability: c})
	if err != nil {
		return publishcontext.Context{}, err
	}
	return publishcontext.Parse(r.GetPublishContext())
}

func (f fixture) unpublishFrom(handle, node string) {
	f.Helper()
	_, err := f.ControllerUnpublishVolume(f.Context(), &csi.ControllerUnpublishVolumeRequest{VolumeId: handle, NodeId: node})
	f.wantError(err, codes.OK)
}

// settle is what a target does.
func (f fixture) settle() {
	v, _ := f.volume()
	v.Status.Target.Writers = v.Spec.Writers.Admitted()
	f.wantError(f.api.Status().Update(f.Context(), &v), codes.OK)
}

func TestWritersWaitForTheTarget(t *testing.T) {
	f := newFixture(t, append(nodes(), made(nil))...)
	_, err := f.publishAs(name, "a", manyBlocks())
	f.wantError(err, codes.Unavailable, "older release")
	f.settle()
	first, err := f.publishAs(name, "a", manyBlocks())
	if err != nil || !first.Shared || first.Map()["address"] != "" {
		t.Fatalf("%+v, %v", first, err)
	}
	_, err = f.publishAs(name, "b", writer())
	f.wantError(err, codes.FailedPrecondition, "ReadWriteMany")

	v, _ := f.volume()
	v.Spec.Writers[0].Fence = v1alpha1.FenceRevoked
	f.wantError(f.api.Update(t.Context(), &v), codes.OK)
	_, err = f.publishAs(name, "a", manyBlocks())
	f.wantError(err, codes.Unavailable, "previous node")
	f.settle()
	if second, err := f.publishAs(name, "a", manyBlocks()); err != nil || second.Attachment == first.Attachment {
		t.Errorf("after a fence: %+v, %v", second, err)
	}

	f.unpublishFrom(name, "a")
	_, err = f.publishAs(name, "b", writer())
	f.wantError(err, codes.Unavailable, "previous node")
	_, err = f.publishAs(name, "a", manyBlocks())
	f.wantError(err, codes.FailedPrecondition, "ReadWriteOnce")
}

func TestShareAndItsClientOnOneNode(t *testing.T) {
	f := newFixture(t, append(nodes(), made(func(v *v1alpha1.Volume) {
		v.Spec.Share, v.Spec.Encryption, v.Status.Share = true, v1alpha1.EncryptionTLS, &v1alpha1.VolumeShare{Address: "10.0.0.2:4503"}
	}))...)
	client, err := f.publishAs(name, "a", manyFiles())
	if err != nil || client.Frontend != publishcontext.FrontendNFS || client.Address != "10.0.0.2:4503" || !client.TLS {
		t.Fatalf("%+v, %v", client, err)
	}
	disk, err := f.publishAs(v1alpha1.DiskHandle(name), "a", writer())
	if err != nil || disk.Frontend != "" || disk.Attachment == client.Attachment {
		t.Fatalf("%+v, %v", disk, err)
	}
	if way, err := f.publishAs(name, "b", writer()); err != nil || way.Frontend != publishcontext.FrontendNFS {
		t.Errorf("a ReadWriteOnce PersistentVolume of the share: %+v, %v", way, err)
	}
	_, err = f.publishAs(name, "b", manyBlocks())
	f.wantError(err, codes.InvalidArgument, "volumeMode")
	f.unpublishFrom(name, "a")
	if v, _ := f.volume(); v.Spec.Attachment == nil || len(v.Spec.Clients) != 1 {
		t.Errorf("after one client has left: %+v", v.Spec)
	}
	f.unpublishFrom(v1alpha1.DiskHandle(name), "a")
	_, err = f.DeleteVolume(t.Context(), &csi.DeleteVolumeRequest{VolumeId: name})
	f.wantError(err, codes.FailedPrecondition, "node b")
}

func TestOrdinaryVolumeIsNoShare(t *testing.T) {
	f := newFixture(t, append(nodes(), made(nil))...)
	_, err := f.publishAs(name, "a", manyFiles())
	f.wantError(err, codes.InvalidArgument, "clone")
	_, err = f.publishAs(v1alpha1.DiskHandle(name), "a", writer())
	f.wantError(err, codes.NotFound)
}

func TestCreateReadWriteMany(t *testing.T) {
	create := func(parameters map[string]string, caps ...*csi.VolumeCapability) (wanted, error) {
		return parseCreate(&csi.CreateVolumeRequest{Name: name, Parameters: parameters, VolumeCapabilities: caps, CapacityRange: &csi.CapacityRange{RequiredBytes: mib}})
	}
	strict := map[string]string{"locality": "strict", "replicas": "1"}
	if w, err := create(strict, writer(), manyFiles()); err != nil || !w.spec.Share || w.size != 300*mib || w.spec.Locality != v1alpha1.LocalityNone {
		t.Errorf("a share: %+v, %v", w, err)
	}
	if w, err := create(map[string]string{"frontend": "iscsi"}, manyBlocks()); err != nil || w.spec.Share || w.size != mib {
		t.Errorf("a block volume: %+v, %v", w, err)
	}
	for _, parameters := range []map[string]string{{"frontend": "iscsi"}, {"authentication": "none"}} {
		_, err := create(parameters, manyFiles())
		fixture{T: t}.wantError(err, codes.InvalidArgument, "must authenticate")
	}
}

// The clients of a share need its pod to unmount, and the demotion waits for them.
func TestShareMovesDuringADemotion(t *testing.T) {
	f := newFixture(t, append(nodes(), made(func(v *v1alpha1.Volume) {
		v.Labels = map[string]string{v1alpha1.LabelStandby: v1alpha1.PhaseDemoting}
		v.Spec.Share, v.Spec.Clients = true, v1alpha1.Hosts{{VolumeAttachment: v1alpha1.VolumeAttachment{Node: "a", ID: "c"}}}
	}))...)
	disk := v1alpha1.DiskHandle(name)
	_, err := f.publishAs(disk, "b", writer())
	f.wantError(err, codes.OK)
	_, err = f.publishAs(name, "b", manyFiles())
	f.wantError(err, codes.FailedPrecondition, "another site")
	f.unpublishFrom(name, "a")
	f.unpublishFrom(disk, "b")
	_, err = f.publishAs(disk, "b", writer())
	f.wantError(err, codes.FailedPrecondition, "another site")
}

// A node plugin of a release without shares would give the share's pod the root of the file system,
// and mount it without wsync. Such a plugin requires the key "address".
func TestOlderNodeRefusesTheDiskOfAShare(t *testing.T) {
	f := newFixture(t, append(nodes(), made(func(v *v1alpha1.Volume) { v.Spec.Share = true }))...)
	way, err := f.publishAs(v1alpha1.DiskHandle(name), "a", writer())
	if err != nil || way.Address == "" || way.Shared || way.Map()["address"] != "" {
		t.Errorf("%+v, %v", way, err)
	}
}
