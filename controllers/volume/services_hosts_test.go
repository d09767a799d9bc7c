package volume

import (
	"testing"

	storagev1 "k8s.io/api/storage/v1"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/scheme"
	"github.com/cask-storage/cask/csi/publishcontext"
)

// After the status was lost, only VolumeAttachments have the address that nodes reconnect to.
func TestHostAddressOfEachKindOfAttachment(t *testing.T) {
	const address = "10.0.0.7:4420"
	a := v1alpha1.VolumeAttachment{Node: "n", ID: "a"}
	for _, c := range []struct {
		spec v1alpha1.VolumeSpec
		way  publishcontext.Context
	}{
		{v1alpha1.VolumeSpec{Attachment: &a}, publishcontext.Context{Address: address}},
		{v1alpha1.VolumeSpec{Writers: v1alpha1.Hosts{{VolumeAttachment: a}}}, publishcontext.Context{Address: address, Shared: true}},
		{v1alpha1.VolumeSpec{Share: true, Attachment: &a}, publishcontext.Context{Address: address, Disk: true}},
	} {
		s, va := &State{Volume: &v1alpha1.Volume{Spec: c.spec}}, &storagev1.VolumeAttachment{}
		va.Name, va.Status.AttachmentMetadata = attachmentKey(s.Volume.BlockHandle(), a.Node).Name, c.way.Map()
		g := gatherer{cache: fake.NewClientBuilder().WithScheme(scheme.New()).WithObjects(va).Build()}
		if err := g.readHostAddress(t.Context(), s); err != nil || s.HostAddress != address {
			t.Errorf("%+v: %q, %v", c.way, s.HostAddress, err)
		}
	}
}
