package nodefailure

import (
	"context"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func host(node, id, fence string) v1alpha1.VolumeHost {
	return v1alpha1.VolumeHost{VolumeAttachment: v1alpha1.VolumeAttachment{Node: node, ID: id}, Fence: fence}
}

// writer is lost, with writers on "dead" and "live". A fence is confirmed.
func writer(fence string) *State {
	s := lost(time.Minute)
	v := s.volume()
	v.Spec.Attachment, v.Spec.Writers = nil, v1alpha1.Hosts{host("dead", "d", fence), host("live", "l", "")}
	v.Status.Target.Attachment, v.Status.Target.Writers = "", v.Spec.Writers.Admitted()
	return s
}

// shareClient is the same with clients of a share that runs on "live".
func shareClient(fence string) *State {
	s := writer(fence)
	v := s.volume()
	v.Spec.Share, v.Spec.Clients, v.Spec.Writers = true, v.Spec.Writers, nil
	v.Spec.Attachment = &v1alpha1.VolumeAttachment{Node: "live", ID: "a1"}
	v.Status.Target.Attachment, v.Status.Target.Writers = "a1", nil
	v.Status.Share = &v1alpha1.VolumeShare{Node: "live", Clients: v.Spec.Clients.Admitted()}
	return s
}

// shareHere has the share's pod on "dead" too.
func shareHere(fence string) *State {
	s, disk := shareClient(fence), v1alpha1.DiskHandle("v")
	s.volume().Spec.Attachment.Node, s.volume().Status.Share.Node = "dead", "dead"
	p, pv, record := pod("share", disk), persistent("disk", disk), attachment(v1alpha1.DriverName, "disk", "dead")
	p.Namespace, p.Labels = s.Namespace, map[string]string{v1alpha1.LabelRole: v1alpha1.RoleShare}
	pv.Spec.ClaimRef.Namespace, record.UID = s.Namespace, "disk"
	s.Pods, s.PVs, s.Attachments = append(s.Pods, *p), append(s.PVs, pv), append(s.Attachments, record)
	s.Node.Status.VolumesInUse = append(s.Node.Status.VolumesInUse, unique(disk))
	return s
}

func (s *State) fenceDisk() {
	v := s.volume()
	_ = Withdrawal{v, s.mapRecords().newWithdrawn(v)}.apply(v)
	v.Status.Target.Attachment = ""
}

const (
	isWithdrawn = v1alpha1.FenceWithdrawn
	isRevoked   = v1alpha1.FenceRevoked
	moves       = "Revoked v, delete app, detach v, again in 1s"
	waits       = "wait, again in 1s"
)

func unchanged(*State) {}

func TestLostHost(t *testing.T) {
	for name, state := range map[string]func(string) *State{"writer": writer, "client": shareClient} {
		t.Run(name, func(t *testing.T) {
			back := func(s *State) { s.become(corev1.ConditionTrue) }
			detaching := func(s *State) { back(s); s.Attachments[0].DeletionTimestamp = &metav1.Time{Time: now} }
			check(t, []decision{
				{"in the grace period", state(""), func(s *State) { s.Since = now }, "again in 10s"},
				{"without a grace period", state(""), func(s *State) { s.Grace = 0 }, ""},
				{"after it", state(""), unchanged, "Withdrawn v, again in 1s"},
				{"fenced", state(isWithdrawn), unchanged, moves},
				{"revoked before", state(isRevoked), unchanged, "delete app, detach v, again in 1s"},
				{"its pod was deleted", state(isWithdrawn), func(s *State) { s.Pods = nil }, "Revoked v, detach v, again in 1s"},
				{"its pod waits for another volume", state(isWithdrawn), func(s *State) { s.second(); s.Pods[0] = *pod("app", "v", "w") }, "withdraw w, again in 1s"},
				{"one of two pods does", state(isWithdrawn), func(s *State) { s.second(); s.Pods = append(s.Pods, *pod("b", "v", "w")) },
					"withdraw w, Revoked v, delete app, again in 1s"},
				{"removed", state(isWithdrawn), (*State).removed, "Revoked v, delete app, recall, again in 1s"},
				{"removed and detached", state(isRevoked), func(s *State) { s.removed(); s.Pods, s.Attachments = nil, nil }, "remove v"},
				{"removed and not fenced", state(""), func(s *State) { s.removed(); s.Pods, s.Attachments = nil, nil }, "Withdrawn v, again in 1s"},
				{"ready", state(""), back, ""},
				{"back in time", state(isWithdrawn), back, "admit v"},
				{"back without pods", state(isWithdrawn), func(s *State) { back(s); s.Pods = nil }, "Revoked v"},
				{"back with a terminating pod", state(isWithdrawn), func(s *State) { back(s); s.tell(0); s.Pods = append(s.Pods, *pod("b", "v")) }, "Revoked v"},
				{"back while it is detached", state(isWithdrawn), detaching, "Revoked v"},
				{"back after that", state(isWithdrawn), func(s *State) { back(s); s.Attachments = nil }, "Revoked v"},
				{"back and revoked", state(isRevoked), back, "reattach"},
				{"revoked while it is detached", state(isRevoked), detaching, ""},
				{"revoked and detached", state(isRevoked), func(s *State) { back(s); s.Attachments = nil }, "remove v"},
			})
		})
	}
}

func TestHostFenced(t *testing.T) {
	noDisk := func(s *State) { s.fenceDisk(); s.Pods, s.Attachments = s.Pods[:1], s.Attachments[:1] }
	check(t, []decision{
		{"the target lists it", writer(isWithdrawn), func(s *State) { s.volume().Status.Target.Writers = []string{"d", "l"} }, waits},
		{"... after the last entry is gone", writer(""), func(s *State) { s.volume().Spec.Writers = nil }, waits},
		{"the target is on the node", writer(isWithdrawn), func(s *State) { s.volume().Status.Target.Node = "dead" }, waits},
		{"the share lists it", shareClient(isWithdrawn), func(s *State) { s.volume().Status.Share.Clients = []string{"d", "l"} }, waits},
		{"no share has reported", shareClient(isWithdrawn), func(s *State) { s.volume().Status.Share = nil }, waits},
		{"the share is on the node", shareHere(isWithdrawn), unchanged, "withdraw v, " + waits},
		{"it may get its disk back", shareHere(isWithdrawn), noDisk, waits},
		{"no share has the disk", shareHere(isWithdrawn), func(s *State) { noDisk(s); s.volume().Annotations = nil }, moves},
		{"the target has not confirmed that", shareHere(isWithdrawn), func(s *State) {
			noDisk(s)
			s.volume().Annotations, s.volume().Status.Target.Attachment = nil, "a1"
		}, waits},
	})
}

func TestLostShare(t *testing.T) {
	never := func(s *State) { s.Grace = 0 }
	check(t, []decision{
		{"at once", shareHere(""), func(s *State) { s.Since = now }, "withdraw v, again in 1s"},
		{"without a grace period", shareHere(""), never, "withdraw v, again in 1s"},
		{"removed", shareHere(""), func(s *State) { never(s); s.removed() }, "withdraw v, again in 1s"},
		{"with its client", shareHere(""), unchanged, "withdraw v, Withdrawn v, again in 1s"},
		{"before the taint", shareHere(""), func(s *State) { never(s); s.Node.Spec.Taints = nil }, ""},
		{"the kubelet runs", shareHere(""), func(s *State) { never(s); s.become(corev1.ConditionFalse) }, ""},
		{"another pod has the disk", shareHere(""), func(s *State) { never(s); s.Pods[1].Labels = nil }, "wait, again in 5s"},
		{"not confirmed", shareHere(""), func(s *State) { never(s); s.fenceDisk(); s.volume().Status.Target.Attachment = "a1" }, waits},
		{"fenced", shareHere(""), func(s *State) { never(s); s.fenceDisk() }, "delete share, detach v.xfs, again in 1s"},
		{"back in time", shareHere(isWithdrawn), func(s *State) { s.fenceDisk(); s.become(corev1.ConditionTrue) }, "admit v, restore v"},
		{"back after the detach", shareHere(""), func(s *State) {
			s.fenceDisk()
			s.become(corev1.ConditionTrue)
			s.Attachments = s.Attachments[:1]
		}, "forget v"},
	})
}

// TestRevokeBeforeDelete: no pod is deleted when the Volume has changed since the decision.
func TestRevokeBeforeDelete(t *testing.T) {
	b, v := newBench(t, writer(isWithdrawn)), volume("v")
	plain := b.Client
	b.Client = interceptor.NewClient(plain.(client.WithWatch), interceptor.Funcs{
		Patch: func(ctx context.Context, c client.WithWatch, o client.Object, p client.Patch, opts ...client.PatchOption) error {
			b.exists(v)
			v.Labels = map[string]string{"changed": "yes"}
			if err := c.Update(ctx, v); err != nil {
				t.Fatal(err)
			}
			return c.Patch(ctx, o, p, opts...)
		}})
	if again := b.pass(); again != retryConflict || !b.exists(pod("app")) {
		t.Fatalf("after a conflict: again in %v; the pod exists: %v", again, b.exists(pod("app")))
	}
	b.Client = plain
	b.pass()
	want := v1alpha1.Hosts{host("dead", "d", isRevoked), host("live", "l", "")}
	if !b.exists(v) || !slices.Equal(v.Spec.Writers, want) || b.exists(pod("app")) {
		t.Errorf("writers %+v; the pod exists: %v", v.Spec.Writers, b.exists(pod("app")))
	}
}

// TestTwoHoldings: one pass withdraws the disk and the client.
func TestTwoHoldings(t *testing.T) {
	b, v := newBench(t, shareHere("")), &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "v"}}
	b.pass()
	b.exists(v)
	if kept, _ := Kept(v); kept.Record != "disk" || v.Spec.Attachment != nil || !slices.Equal(v.Spec.Clients.Admitted(), []string{"l"}) {
		t.Errorf("kept %+v of %+v", kept, v.Spec)
	}
}

// TestRevokedReturns: the VolumeAttachment goes, and then the entry.
func TestRevokedReturns(t *testing.T) {
	s := shareClient(isRevoked)
	s.Nodes[0] = *node("dead", corev1.ConditionTrue)
	b, v := newBench(t, s), &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "v"}}
	if b.pass(); b.exists(&s.Attachments[0]) {
		t.Error("the VolumeAttachment stays")
	}
	if b.pass(); !b.exists(v) || !slices.Equal(v.Spec.Clients, v1alpha1.Hosts{host("live", "l", "")}) {
		t.Errorf("clients %+v", v.Spec.Clients)
	}
}
