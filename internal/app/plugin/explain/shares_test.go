package explain

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/csi/publishcontext"
	"github.com/cask-storage/cask/internal/rules/attachments"
)

func host(node, id, fence string) v1alpha1.VolumeHost {
	return v1alpha1.VolumeHost{VolumeAttachment: v1alpha1.VolumeAttachment{Node: node, ID: id}, Fence: fence}
}

// shareWorld is a share on n1 that n1 and n2 mount. A pod is starting on n2.
type shareWorld struct {
	*world
	server  *corev1.Pod
	service *corev1.Service
}

func healthyShare() *shareWorld {
	w := &shareWorld{world: healthy(), server: pod("pvc-1-share-x", v1alpha1.RoleShare, "")}
	w.server.Spec.NodeName, w.app.Spec.NodeName, w.app.Status.Phase = "n1", "n2", corev1.PodPending
	w.volume.Spec.Share, w.volume.Spec.Clients = true, v1alpha1.Hosts{host("n1", "c1", ""), host("n2", "c2", "")}
	w.volume.Status.Share = &v1alpha1.VolumeShare{Address: "10.0.0.2:4503", Clients: []string{"c1", "c2"}}
	w.events = []*corev1.Event{attachments.Report{Node: "n1", Attachments: []attachments.Attachment{
		{Volume: "pvc-1", HostNQN: publishcontext.HostNQN("n1", "a1"), Path: "user-space", Why: "disk"},
		{Volume: "pvc-1", HostNQN: publishcontext.HostNQN("n1", "c1"), Path: "kernel-nfs", Why: "mount"},
	}}.Event(v1alpha1.Namespace, now)}
	w.service = &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: v1alpha1.Namespace, Name: "outside", Labels: w.server.Labels},
		Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeLoadBalancer, Ports: []corev1.ServicePort{{Port: v1alpha1.PortSMB, NodePort: 30445}}}}
	return w
}

func (w *shareWorld) objects() []client.Object { return append(w.world.objects(), w.server, w.service) }

func TestSharing(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*shareWorld)
		want   []string
	}{
		"healthy": {func(*shareWorld) {}, []string{"Nothing is wrong", "pod pvc-1-share-x on node n1, address 10.0.0.2:4503 closed to machines",
			"n1: user-space (disk)", "n1 c1 admitted kernel-nfs (mount) n2 c2 admitted not reported Conditions"}},
		"being fenced": {func(w *shareWorld) { w.volume.Spec.Clients[1].Fence = v1alpha1.FenceWithdrawn }, []string{"the share's pod has not confirmed", "Withdrawn, not cut off yet"}},
		"revoked":      {func(w *shareWorld) { w.volume.Spec.Clients[1] = host("n2", "c0", v1alpha1.FenceRevoked) }, []string{"node n2 is revoked", "Revoked, cut off"}},
		"node down":    {func(w *shareWorld) { w.nodes[1].Status.Conditions = nil }, []string{"Node n2 uses the volume, and has not been ready"}},
		"no image": {func(w *shareWorld) {
			w.volume.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionShared, Status: "False", Reason: "Starting", Message: "not ready"}}
			w.server.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ErrImagePull"}}}}
		}, []string{"Starting: not ready. Its pod pvc-1-share-x cannot start: ErrImagePull", "describe pod pvc-1-share-x"}},
		"no load balancer": {func(w *shareWorld) { w.volume.Spec.SMBSecret = "people" }, []string{"no address from a load balancer", "SMB at port 30445 of each node"}},
		"open": {func(w *shareWorld) {
			w.volume.Spec.SMBSecret, w.volume.Spec.NFSAllow = "people", []string{"192.0.2.0/24"}
			w.service.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: "2001:db8::1"}}
		}, []string{"Nothing is wrong", "NFS from 192.0.2.0/24", "Secret cask-system/people", "SMB at [2001:db8::1]:445"}},
		"fsGroup": {func(w *shareWorld) { w.app.Spec.SecurityContext = &corev1.PodSecurityContext{FSGroup: new(int64(1))} }, []string{"start of db-0", "OnRootMismatch"}},
		"fsGroup with the policy": {func(w *shareWorld) {
			w.app.Spec.SecurityContext = &corev1.PodSecurityContext{FSGroup: new(int64(1)), FSGroupChangePolicy: new(corev1.FSGroupChangeOnRootMismatch)}
		}, []string{"not reported Conditions"}},
		"writers": {func(w *shareWorld) {
			s := &w.volume.Spec
			s.Share, s.Clients, s.Attachment = false, nil, nil
			s.Writers, w.volume.Status.Target.Writers = v1alpha1.Hosts{host("n1", "a1", ""), host("n2", "b", v1alpha1.FenceWithdrawn), host("n3", "c", "")}, []string{"a1"}
		}, []string{"Node n2 has failed", "for writing to nodes n1,n2(Withdrawn),n3 Writers", "n1 a1 admitted user-space", "n3 c not admitted yet"}},
	} {
		w := healthyShare()
		c.change(w)
		got := explanationOf(t, w.objects()...)
		for _, want := range c.want {
			if !strings.Contains(oneLine(got), want) {
				t.Errorf("%s: no %q in:\n%s", name, want, got)
			}
		}
	}
}

func TestDiskOfShareLeadsToItsClaim(t *testing.T) {
	w := healthyShare()
	disk, claim := w.pv.DeepCopy(), w.pvc.DeepCopy()
	disk.Name, disk.Spec.CSI.VolumeHandle, claim.Name, claim.Spec.VolumeName = "z", v1alpha1.DiskHandle("pvc-1"), "disk", "z"
	disk.Spec.ClaimRef.Name = claim.Name
	c := fakeClient(t, append(w.objects(), disk, claim)...)
	f, err := Gather(t.Context(), c, Name{Name: "shop/disk", System: v1alpha1.Namespace})
	if err != nil || f.Volume == nil || f.Claim.Name != "data" {
		t.Errorf("%+v: %v", f, err)
	}
	var table strings.Builder
	if err := Volumes(t.Context(), c, &table); err != nil || !strings.Contains(table.String(), "shop/data") || !strings.Contains(table.String(), "n1,n2") {
		t.Errorf("%v:\n%s", err, &table)
	}
}
