package chaos

import (
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cask-storage/cask/csi/publishcontext"
)

const claimSize = 16 << 20

// app is an application with its claim. Its data is wanted as long as it is in world.apps.
type app struct {
	claim     string
	volume    string // empty until the claim is bound
	retained  bool   // the claim is deleted, and the PersistentVolume or a snapshot keeps the data
	protected bool   // it has had a snapshot, so it must always have one
	runs      bool   // it is to run
	paused    bool   // a person keeps it from running
	acked     int    // writes
	wrote     time.Time

	encrypted, deduplicated bool // as it was asked for
	minVoters               int  // that it must keep while it is being encrypted

	node    string                  // that it is being attached to, or is
	leaving bool                    // it is being detached
	way     *publishcontext.Context // the result of the attachment; Kubernetes never asks again
	key     string
	target  *process // that it is connected to
	share   *process // through which it is connected, if its volume is a share
	former  string   // the node that it migrates from
}

func claimObject(name string) *corev1.PersistentVolumeClaim {
	return &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: appSpace, Name: name}}
}

func (w *world) createClaim(name string, replicas int) {
	w.must(w.api.Create(w.Context(), newClaim(name, replicas)))
}

func newClaim(name string, replicas int) *corev1.PersistentVolumeClaim {
	claim := claimObject(name)
	claim.Spec = corev1.PersistentVolumeClaimSpec{StorageClassName: ptr.To(className(replicas)), AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
		Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: *resource.NewQuantity(claimSize, resource.BinarySI)}}}
	return claim
}

// stepApp plays the attacher, the node plugin and the application.
func (w *world) stepApp(a *app) {
	var claim corev1.PersistentVolumeClaim
	bound := w.find(appSpace, a.claim, &claim) && claim.Status.Phase == corev1.ClaimBound
	if bound {
		a.volume = claim.Spec.VolumeName
	}
	switch {
	case a.former != "" && (a.target != nil || a.leaving || a.paused || !a.runs):
		w.leaveFormerNode(a)
	case a.node != "" && (a.leaving || a.paused || !a.runs):
		w.detach(a)
	case a.paused || !a.runs || !bound:
	case a.way == nil:
		w.attach(a, a.volume, capabilityOf(&claim))
	case a.target == nil || a.target.ended || a.share != nil && a.share.ended:
		w.connect(a)
	case a.target.target.write(w.Context()):
		a.acked, a.wrote = a.target.target.writes, time.Now()
	}
}

func (w *world) attach(a *app, handle string, c *csi.VolumeCapability) {
	if a.node == "" {
		a.node = w.nodes[len(w.nodes)-1].name // the newest is never being drained
	}
	if !w.sidecars.due(handle) {
		return
	}
	r, err := w.sidecars.server.ControllerPublishVolume(w.Context(), &csi.ControllerPublishVolumeRequest{VolumeId: handle, NodeId: a.node, VolumeCapability: c})
	if err != nil {
		return
	}
	way, err := publishcontext.Parse(r.GetPublishContext())
	w.must(err)
	a.way, a.key = &way, w.hostKey(a.volume)
}

func (w *world) detach(a *app) {
	a.way, a.target, a.leaving = nil, nil, true
	if w.unpublish(a.volume, a.node) {
		a.node, a.leaving = "", false
	}
}

func (w *world) unpublish(handle, node string) bool {
	_, err := w.sidecars.server.ControllerUnpublishVolume(w.Context(), &csi.ControllerUnpublishVolumeRequest{VolumeId: handle, NodeId: node})
	return err == nil
}

// dialTarget returns the target if it admits the application's node.
func (w *world) dialTarget(a *app) *process {
	p := w.dial(a.way.Address)
	if p == nil || p.target == nil || p.target.name != a.volume || !p.target.serving {
		return nil
	}
	if p.hostKey != a.key || p.target.authority.Admit(w.Context(), publishcontext.HostNQN(a.node, a.way.Attachment)) != nil {
		return nil
	}
	return p
}

// connect reaches the target and reads the volume.
func (w *world) connect(a *app) {
	if a.key == "" { // this test's cache had not seen the Secret yet
		a.key = w.hostKey(a.volume)
	}
	p := w.reachTarget(a)
	if p == nil {
		return
	}
	switch found := p.target.writes; {
	case found == 0 && a.acked > 0:
		w.fail("%s finds its volume blank after %d writes, and formats it", a.claim, a.acked)
	case found < a.acked:
		w.fail("%s finds %d of its %d writes", a.claim, found, a.acked)
	}
	a.target = p
}
