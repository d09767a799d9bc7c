package ownership

import (
	"errors"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/publishcontext"
)

func TestOneOfSeveralHosts(t *testing.T) {
	scheme := runtime.NewScheme()
	if err := errors.Join(corev1.AddToScheme(scheme), v1alpha1.AddToScheme(scheme)); err != nil {
		t.Fatal(err)
	}
	other, disk := v1alpha1.VolumeHost{VolumeAttachment: v1alpha1.VolumeAttachment{Node: "b", ID: "2"}}, &v1alpha1.VolumeAttachment{Node: "a", ID: "3"}
	with := func(fence string) v1alpha1.Hosts {
		return v1alpha1.Hosts{other, {VolumeAttachment: v1alpha1.VolumeAttachment{Node: "a", ID: "1"}, Fence: fence}}
	}
	for name, c := range map[string]struct {
		handle   string
		spec     v1alpha1.VolumeSpec
		owner    string
		detached bool
	}{
		"a writer":           {"v", v1alpha1.VolumeSpec{Writers: with("")}, publishcontext.HostNQN("a", "1"), false},
		"a withdrawn writer": {"v", v1alpha1.VolumeSpec{Writers: with(v1alpha1.FenceWithdrawn)}, "", false},
		"a revoked client":   {"v", v1alpha1.VolumeSpec{Share: true, Clients: with(v1alpha1.FenceRevoked)}, revoked, false},
		"a removed writer":   {"v", v1alpha1.VolumeSpec{Writers: v1alpha1.Hosts{other}}, "", true},
		"a removed client":   {"v", v1alpha1.VolumeSpec{Share: true, Attachment: disk}, "", true},
		"the share's pod":    {v1alpha1.DiskHandle("v"), v1alpha1.VolumeSpec{Share: true, Attachment: disk, Clients: with("")}, publishcontext.HostNQN("a", "3"), false},
	} {
		r := Reader{Node: "a", Client: fake.NewClientBuilder().WithScheme(scheme).WithObjects(
			&v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "v"}, Spec: c.spec}, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "a"}}).Build()}
		owner, err := r.Owner(t.Context(), c.handle)
		detached, errDetached := r.Detached(t.Context(), "a", c.handle)
		if owner != c.owner || detached != c.detached || err != nil || errDetached != nil {
			t.Errorf("%s: %q, %v; %v, %v", name, owner, err, detached, errDetached)
		}
	}
}
