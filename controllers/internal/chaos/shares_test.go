package chaos

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/container-storage-interface/spec/lib/go/csi"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/apitest"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/csi/publishcontext"
	"github.com/cask-storage/cask/internal/app/nfsd"
	"github.com/cask-storage/cask/internal/share/gate"
)

// capabilityOf is what the sidecars pass for a claim.
func capabilityOf(claim *corev1.PersistentVolumeClaim) *csi.VolumeCapability {
	if !slices.Contains(claim.Spec.AccessModes, corev1.ReadWriteMany) {
		return capability
	}
	c := &csi.VolumeCapability{AccessType: capability.GetAccessType(),
		AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER}}
	if ptr.Deref(claim.Spec.VolumeMode, "") == corev1.PersistentVolumeBlock {
		c.AccessType = &csi.VolumeCapability_Block{Block: &csi.VolumeCapability_BlockVolume{}}
	}
	return c
}

// addSharingApp creates an application with a ReadWriteMany claim.
func (w *world) addSharingApp(mode corev1.PersistentVolumeMode) *app {
	a := &app{claim: w.newName("many"), runs: true}
	w.note("%s is created, ReadWriteMany as %s", a.claim, mode)
	claim := newClaim(a.claim, pick(w, 1, 2))
	claim.Spec.AccessModes, claim.Spec.VolumeMode = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteMany}, &mode
	w.must(w.api.Create(w.Context(), claim))
	w.apps = append(w.apps, a)
	return a
}

// migrate gives an application a second node. It leaves the first when the second has written.
func (w *world) migrate(a *app) {
	to := pick(w, w.nodes...).name
	if a.way == nil || a.former != "" || to == a.node {
		return
	}
	w.note("%s migrates from %s to %s", a.claim, a.node, to)
	a.former, a.node, a.way, a.target = a.node, to, nil, nil
}

func (w *world) leaveFormerNode(a *app) {
	if w.unpublish(a.volume, a.former) {
		a.former = ""
	}
}

// shareServer is the container of a share, with its real code for the list of clients.
type shareServer struct {
	stop func()

	mu       sync.Mutex
	admitted gate.Clients
}

func (w *world) newServer(pod *corev1.Pod) *shareServer {
	s := new(shareServer)
	roster := nfsd.Kube{Config: apitest.InPod(w.as("cask-share"), pod.Name, pod.Spec.NodeName),
		Volume: pod.Labels[v1alpha1.LabelVolume], Pod: pod.Name, Node: pod.Spec.NodeName, Log: quiet}
	s.stop = w.background(func(ctx context.Context) error { return roster.Follow(ctx, s) })
	return s
}

func (s *shareServer) Restrict(_ context.Context, to gate.Clients) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.admitted, func(id, node string) bool { return to[id] != node })
	return nil
}

func (s *shareServer) Admit(clients gate.Clients) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.admitted = maps.Clone(clients)
}

func (s *shareServer) admits(a *app) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.admitted[a.way.Attachment] == a.node
}

// stepDisks plays the attach/detach controller for the pods of shares. Each disk is an application
// that writes only for clients.
func (w *world) stepDisks() {
	wanted := map[string][]string{} // nodes, by volume
	for _, pod := range list(w, &corev1.PodList{}).Items {
		if volume := pod.Labels[v1alpha1.LabelVolume]; pod.Labels[v1alpha1.LabelRole] == v1alpha1.RoleShare && w.node(pod.Spec.NodeName) != nil {
			wanted[volume] = append(wanted[volume], pod.Spec.NodeName)
			if w.disks[volume] == nil {
				w.disks[volume] = &app{claim: pod.Name, volume: volume, node: pod.Spec.NodeName}
			}
		}
	}
	for volume, d := range w.disks {
		switch {
		case d.leaving || !slices.Contains(wanted[volume], d.node):
			if d.way, d.target, d.leaving = nil, nil, true; w.unpublish(v1alpha1.DiskHandle(volume), d.node) {
				delete(w.disks, volume)
			}
		case d.way == nil:
			w.attach(d, v1alpha1.DiskHandle(volume), capability)
		case d.target == nil || d.target.ended:
			w.connect(d)
		}
	}
}

// hasDisk reports whether a share's pod can start.
func (w *world) hasDisk(pod *corev1.Pod) bool {
	d := w.disks[pod.Labels[v1alpha1.LabelVolume]]
	return d != nil && d.node == pod.Spec.NodeName && d.target != nil
}

// reachTarget returns the target that an application's writes go to, or nil.
func (w *world) reachTarget(a *app) *process {
	if a.way.Frontend != publishcontext.FrontendNFS {
		return w.dialTarget(a)
	}
	p := w.dial(a.way.Address)
	if p == nil || p.server == nil || p.hostKey != a.key || !p.server.admits(a) || !w.hasDisk(p.pod) {
		return nil
	}
	a.share = p
	return w.disks[p.pod.Labels[v1alpha1.LabelVolume]].target
}

// playSharing adds a share and a volume with writers, which stay for the later rounds.
func (w *world) playSharing(background []func()) {
	w.makeRoom()
	files, block := w.addSharingApp(corev1.PersistentVolumeFilesystem), w.addSharingApp(corev1.PersistentVolumeBlock)
	w.awaitService()
	for range 3 {
		w.operate(func() { w.migrate(files) }, func() { w.migrate(block) })
		w.operate(func() { w.deleteShareObject(files) }, func() { w.deletePodsOf(pick(w, files, block).volume + "-ctrl") })
		w.operate(background...)
	}
}

func (w *world) deleteShareObject(a *app) {
	m := system(resources.ShareName(a.volume))
	o := pick[client.Object](w, &corev1.Service{ObjectMeta: m}, &appsv1.Deployment{ObjectMeta: m},
		&corev1.PersistentVolumeClaim{ObjectMeta: m}, &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: m.Name}})
	w.note("%T %s is deleted", o, o.GetName())
	w.remove(o)
	w.deletePodsOf(m.Name)
}
