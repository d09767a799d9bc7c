package replication

import (
	"strings"
	"testing"
	"time"

	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

var (
	demote  = v1alpha1.ReplicationRequest{Action: v1alpha1.ActionDemote}
	resync  = v1alpha1.ReplicationRequest{Action: v1alpha1.ActionResync}
	promote = v1alpha1.ReplicationRequest{Action: v1alpha1.ActionPromote}
	force   = v1alpha1.ReplicationRequest{Action: v1alpha1.ActionPromote, Force: true}
	local   = v1alpha1.ReplicationRequest{Action: v1alpha1.ActionPromote, Force: true, Local: true}
)

// startSites returns a primary whose claims are attached, and a standby that has all their data.
func startSites(t *testing.T) (w *world, a, b *site) {
	t.Helper()
	w = newWorld(t)
	a, b = w.sites[0], w.sites[1]
	a.attach()
	a.write(0)
	w.run(30)
	w.expectSame(a, b)
	return w, a, b
}

func (s *site) expect(phase, reason string) {
	s.t.Helper()
	if s.status().Phase != phase || s.reason() != reason {
		s.fail("site %s is %s for reason %s, want %s and %s", s.name, s.status().Phase, s.reason(), phase, reason)
	}
}

func (s *site) expectRefusal(q v1alpha1.ReplicationRequest, part string) {
	s.t.Helper()
	s.ask(q)
	if s.run(2); !strings.Contains(s.status().Answer.Refused, part) {
		s.fail("the answer is %+v, want a refusal with %q", s.status().Answer, part)
	}
}

func (s *site) expectContent(want content) {
	s.t.Helper()
	if got := s.volumes["data"].content; got != want {
		s.fail("site %s has %v, want %v", s.name, got, want)
	}
}

func TestPlannedFailoverLosesNothing(t *testing.T) {
	w, a, b := startSites(t)
	b.expectRefusal(promote, "still the primary")
	b.expectRefusal(demote, "only a primary")
	a.ask(demote)
	w.run(20)
	a.expect(v1alpha1.PhaseDemoting, "ClaimInUse")
	a.write(1)
	last := a.volumes["data"].content
	a.detach()
	w.run(5)
	b.ask(promote)
	w.run(30)
	b.expectContent(last)
	w.expectSame(b, a)
	if len(a.saved) > 0 {
		t.Error("a planned failover has needed a resync")
	}
}

func TestClaimThatMissesTheLastPointIsReported(t *testing.T) {
	w, a, _ := startSites(t)
	a.detach()
	a.ask(demote)
	for a.status().Round == nil || !a.status().Round.Released {
		w.run(1)
	}
	a.addClaim("late")
	w.run(10)
	a.expect(v1alpha1.PhaseStandby, "ClaimHasData")
	a.ask(resync)
	w.run(10)
	a.expect(v1alpha1.PhaseStandby, "Replicating")
}

func TestDemotionIsTakenBack(t *testing.T) {
	w, a, b := startSites(t)
	a.ask(demote)
	w.run(5)
	a.ask(promote)
	w.run(5)
	a.detach()
	w.run(20)
	w.expectSame(a, b)
}

func TestLoserKeepsItsWrites(t *testing.T) {
	w, a, b := startSites(t)
	a.cutOff = true
	b.ask(force)
	w.run(15)
	a.write(1)
	a.expect(v1alpha1.PhasePrimary, "StoreUnavailable")
	lost := a.volumes["data"].content
	b.attach()
	b.write(2)
	a.cutOff = false
	w.run(30)
	a.expect(v1alpha1.PhaseSuperseded, v1alpha1.PhaseSuperseded)
	if a.attach(); a.volumes["data"].InUse() || a.status().Claims[0].UnpublishedBytes == nil {
		w.fail("the loser is attached, or its writes are not measured")
	}
	a.expectContent(lost)
	a.expectRefusal(promote, "add --force")
	a.ask(resync)
	w.run(30)
	w.expectSame(b, a)
	if got := a.saved[a.status().Claims[0].Kept]; got != lost {
		t.Errorf("the VolumeSnapshot has %v, want %v", got, lost)
	}
}

func TestOnlyOneOfTwoPromotionsWins(t *testing.T) {
	w, a, b := startSites(t)
	a.detach()
	a.ask(demote)
	w.run(15)
	a.ask(promote)
	b.ask(promote)
	w.run(30)
	w.expectSame(a, b)
	if b.status().Answer.Refused == "" {
		t.Error("the second promotion has no refusal")
	}
}

func TestUnreadablePointIsRolledBack(t *testing.T) {
	w, a, b := startSites(t)
	whole := b.volumes["data"].content
	a.write(1)
	a.write(2)
	for b.volumes["data"].content == whole {
		w.run(1)
	}
	a.cutOff = true
	w.bucket.points[len(w.bucket.points)-1].unreadable = true
	b.ask(force)
	w.run(30)
	b.expect(v1alpha1.PhasePrimary, "Replicating")
	b.expectContent(whole)
}

func TestStoreIsLostWithThePrimary(t *testing.T) {
	w, a, b := startSites(t)
	a.cutOff, b.cutOff = true, true
	w.run(2)
	b.expectRefusal(promote, "promote --force --local uses the data of this site")
	b.ask(local)
	w.run(10)
	if b.attach(); !b.volumes["data"].InUse() {
		w.fail("the claims cannot be attached")
	}
	b.cutOff = false
	w.run(5)
	a.cutOff = false
	w.run(5)
	a.expect(v1alpha1.PhaseSuperseded, v1alpha1.PhaseSuperseded)
}

func TestStandbyFollowsItsPrimaryIntoAnEmptyStore(t *testing.T) {
	w, a, b := startSites(t)
	w.bucket = modelBucket{}
	a.write(1)
	w.run(30)
	w.expectSame(a, b)
}

// A cluster that GitOps builds again has the role primary, and empty claims.
func TestRebuiltPrimaryOverwritesNothing(t *testing.T) {
	for _, storeLost := range []bool{false, true} {
		w, a, b := startSites(t)
		want := b.volumes["data"].content
		if storeLost {
			w.bucket = modelBucket{}
		}
		a.startAgain()
		a.attach()
		w.run(40)
		b.expectContent(want)
		if storeLost {
			b.expect(v1alpha1.PhaseStandby, "OtherHistory")
			continue
		}
		if a.expect(v1alpha1.PhaseRefused, "SeriesTaken"); !a.volumes["data"].InUse() {
			t.Error("a name that collides has cost a pod its volume")
		}
	}
}

func TestOldYAMLChangesNothing(t *testing.T) {
	w, a, b := startSites(t)
	b.ask(force)
	old := b.replication.DeepCopy()
	w.run(15)
	a.ask(resync)
	w.run(15)
	b.ask(demote)
	w.run(15)
	a.ask(promote)
	w.run(15)
	b.replication.Annotations, b.replication.Spec.Role, b.asked = old.Annotations, v1alpha1.RolePrimary, false
	a.createReplication(v1alpha1.RoleStandby)
	w.run(30)
	w.expectSame(a, b)
	b.createReplication(v1alpha1.RolePrimary)
	b.replication.Annotations, b.replication.Status = old.Annotations, old.Status
	w.run(30)
	w.expectSame(a, b)
}

func TestExpiredRequestIsRefused(t *testing.T) {
	w, _, b := startSites(t)
	b.ask(force)
	w.now = w.now.Add(time.Hour)
	if w.run(2); !strings.Contains(b.status().Answer.Refused, "expired") {
		w.fail("the answer is %+v", b.status().Answer)
	}
}

func TestMembersChange(t *testing.T) {
	w, a, b := startSites(t)
	a.pvcs["data"].Spec.Resources.Requests["storage"] = resource.MustParse("5Mi")
	a.addClaim("more")
	a.attach()
	a.deleteClaim("wal")
	a.write(1)
	w.run(40)
	w.expectSame(a, b)
	b.ask(force)
	w.run(40)
	if left := b.volumes["wal"]; b.volumes["data"].CurrentSize() != 5*mib || left.Withheld() == "" || (&pass{state: b.gather()}).findNewestTaken(left.Name) == "" {
		w.fail("the claim has not grown, or the removed member is released or has no snapshot")
	}
}

// No node mounts a standby, so Kubernetes never finishes its first expansion.
func TestStandbyGrowsAgain(t *testing.T) {
	w, a, b := startSites(t)
	for _, size := range []string{"2Mi", "3Mi"} {
		a.pvcs["data"].Spec.Resources.Requests["storage"] = resource.MustParse(size)
		a.write(1)
		w.run(30)
		b.expect(v1alpha1.PhaseStandby, "Replicating")
		w.expectSame(a, b)
	}
}

func TestUsedClaimIsNotOverwritten(t *testing.T) {
	w := newWorld(t)
	a, b := w.sites[0], w.sites[1]
	b.addClaim("data")
	b.attach()
	b.write(0)
	w.run(30)
	b.expect(v1alpha1.PhaseStandby, "ClaimHasData")
	b.expectRefusal(resync, "is attached")
	b.detach()
	b.ask(resync)
	w.run(30)
	w.expectSame(a, b)
}

// The standby has a used claim, and the primary publishes one of that name during the promotion.
func TestPromotionOverwritesNoUsedClaim(t *testing.T) {
	w, a, b := startSites(t)
	b.addClaim("more")
	b.attach()
	b.write(0)
	b.detach()
	own := b.volumes["more"].content
	b.ask(force)
	b.reconcile(always)
	a.addClaim("more")
	for len(w.bucket.head().Members) < 3 {
		w.now = w.now.Add(time.Second)
		a.reconcile(always)
		a.runTargets()
		a.runMover()
	}
	w.run(20)
	b.expect(v1alpha1.PhaseStandby, "ClaimHasData")
	b.ask(resync)
	w.run(10)
	b.ask(promote)
	w.run(20)
	if b.expect(v1alpha1.PhasePrimary, "Replicating"); !b.isSaved("more", own) {
		t.Error("no VolumeSnapshot has the claim")
	}
}

func TestPromotionRightAfterDemotion(t *testing.T) {
	w, a, _ := startSites(t)
	a.detach()
	a.ask(demote)
	for a.status().Phase != v1alpha1.PhaseStandby {
		w.run(1)
	}
	a.ask(local)
	w.run(20)
	a.expect(v1alpha1.PhasePrimary, "Replicating")
}

func TestOtherNamespaceNeedsConsent(t *testing.T) {
	w := newWorld(t)
	a, b := w.sites[0], w.sites[1]
	b.replication.Namespace, b.replication.Spec.Origin, b.replication.Spec.Role = "other", "shop/db", v1alpha1.RolePrimary
	a.cutOff = true
	b.addClaim("own")
	w.run(20)
	b.expect(v1alpha1.PhasePrimary, "NoSeries")
	a.cutOff = false
	w.run(20)
	b.expectRefusal(force, "does not share")
	b.expectRefusal(resync, "does not share")
	if b.status().Stored != nil || len(b.pvcs) > 1 {
		w.fail("the other namespace has learned of the series")
	}
	a.replication.Spec.ShareWith = []string{"other"}
	a.replication.Generation++
	w.run(20)
	b.ask(resync)
	w.run(30)
	w.expectSame(a, b)
}

// The name of a series has only 64 bits of the hash of its origin. Both sites of a world have one series.
func TestOriginThatCollidesGivesNoAccess(t *testing.T) {
	w := newWorld(t)
	b := w.sites[1]
	b.replication.Namespace = "other"
	w.run(30)
	b.expect(v1alpha1.PhaseStandby, "NotShared")
	b.expectRefusal(force, "does not share")
}

func TestOriginFollowsWithoutShareWith(t *testing.T) {
	w := newWorld(t)
	a, b := w.sites[0], w.sites[1]
	a.replication.Spec.ShareWith, b.replication.Namespace, b.replication.Spec.Origin = []string{"other"}, "other", "shop/db"
	w.run(30)
	b.ask(force)
	w.run(30)
	a.ask(resync)
	w.run(30)
	w.expectSame(b, a)
	a.expect(v1alpha1.PhaseStandby, "Replicating")
}

func TestRoundsDoNotQueue(t *testing.T) {
	w, a, _ := startSites(t)
	for range 100 { // the mover reports nothing new, as during a slow upload
		w.now = w.now.Add(time.Second)
		a.reconcile(always)
		a.runTargets()
	}
	if len(a.snapshots) != 2*len(a.volumes) || a.replication.Lag(w.now) < 100*time.Second {
		w.fail("there are %d Snapshots, and the lag is %v", len(a.snapshots), a.replication.Lag(w.now))
	}
	a.expect(v1alpha1.PhasePrimary, "RoundSlow")
	w.run(5)
	a.expect(v1alpha1.PhasePrimary, "Replicating")
}

func TestPromotionGoesOnWithoutTheStore(t *testing.T) {
	w, a, b := startSites(t)
	a.cutOff = true
	b.ask(force)
	for b.status().Round == nil || b.status().Round.Purpose != v1alpha1.PurposePromote {
		b.runMover()
		b.reconcile(always)
	}
	b.cutOff = true
	w.run(10)
	b.expect(v1alpha1.PhasePromoting, "StoreUnavailable")
	b.ask(local)
	w.run(10)
	b.expect(v1alpha1.PhasePrimary, "StoreUnavailable")
}

func TestVolumeWithoutClaimMaySleep(t *testing.T) {
	_, a, _ := startSites(t)
	gone := a.volumes["wal"].Volume
	a.deleteClaim("wal")
	s := a.gather()
	s.labelled = []v1alpha1.Volume{*gone, *a.volumes["data"].Volume}
	if edits := decide(s).volumes; len(edits) != 1 || edits[0].to.Name != gone.Name || edits[0].to.Labels[v1alpha1.LabelReplication] != "" {
		t.Errorf("the edits are %+v", edits)
	}
}

// The store is put back, and gets another owner, whom the standby's status does not show.
func TestResyncAcceptsAStoreThatWentBack(t *testing.T) {
	w, a, b := startSites(t)
	earlier := w.bucket
	for range 12 {
		a.write(1)
		w.run(20)
	}
	w.bucket = earlier
	a.startAgain()
	w.run(10)
	a.ask(force)
	w.run(20)
	b.expect(v1alpha1.PhaseStandby, "StoreWentBack")
	b.ask(resync)
	w.run(20)
	w.expectSame(a, b)
}

// A site that was promoted and has not published yet still has the snapshots of its last pull.
func TestNewReplicationGivesWayToAStoreThatWentBack(t *testing.T) {
	w, a, b := startSites(t)
	earlier := w.bucket
	for range 12 {
		a.write(1)
		w.run(20)
	}
	b.cutOff = true
	b.ask(local)
	w.run(10)
	w.bucket = earlier
	a.startAgain()
	w.run(10)
	a.ask(force)
	w.run(20)
	b.cutOff = false
	b.createReplication(v1alpha1.RolePrimary)
	w.run(10)
	b.expect(v1alpha1.PhaseSuperseded, v1alpha1.PhaseSuperseded)
	b.ask(resync)
	w.run(30)
	w.expectSame(a, b)
}

// Kubernetes does not learn that a superseded site has withdrawn an attachment, so it does not
// attach the claim again while the node has a pod for it.
func TestPrimaryReportsStaleAttachment(t *testing.T) {
	w, a, b := startSites(t)
	a.pvcs["data"].Spec.VolumeName = "pv"
	a.recorded = []storagev1.VolumeAttachment{{Status: storagev1.VolumeAttachmentStatus{Attached: true}, Spec: storagev1.VolumeAttachmentSpec{
		NodeName: "n", Source: storagev1.VolumeAttachmentSource{PersistentVolumeName: new("pv")}}}}
	w.run(5)
	a.expect(v1alpha1.PhasePrimary, "Replicating")
	b.ask(force)
	w.run(30)
	a.ask(force)
	w.run(30)
	a.expect(v1alpha1.PhasePrimary, v1alpha1.ReasonStaleAttachment)
	a.recorded[0].DeletionTimestamp = new(metav1.NewTime(w.now))
	w.run(5)
	a.expect(v1alpha1.PhasePrimary, "Replicating")
}

func TestFencingWithdrawsEveryHost(t *testing.T) {
	hosts := v1alpha1.Hosts{{VolumeAttachment: v1alpha1.VolumeAttachment{Node: "n", ID: "a"}}}
	for phase, stay := range map[string]bool{v1alpha1.PhaseDemoting: true, v1alpha1.PhaseSuperseded: false} {
		for _, spec := range []v1alpha1.VolumeSpec{{Writers: hosts}, {Share: true, Clients: hosts}} {
			p := new(pass)
			p.replication, p.st = &v1alpha1.Replication{}, &v1alpha1.ReplicationStatus{}
			p.withhold(&v1alpha1.Volume{Spec: spec}, phase)
			if got := hasHost(p.volumes[0].to, "n"); got != stay {
				t.Errorf("%s, %+v: hosts stay: %t", phase, spec, got)
			}
		}
	}
}

// A new pod on one node does not cure the stale attachment of another.
func TestStaleAttachmentAmongSeveralHosts(t *testing.T) {
	hosts := v1alpha1.Hosts{{VolumeAttachment: v1alpha1.VolumeAttachment{Node: "new", ID: "a"}}}
	for _, share := range []bool{false, true} {
		w, a, _ := startSites(t)
		a.pvcs["data"].Spec.VolumeName = "pv"
		spec := &a.volumes["data"].Spec
		if spec.Attachment, spec.Writers = nil, hosts; share {
			spec.Share, spec.Attachment, spec.Writers, spec.Clients = true, &v1alpha1.VolumeAttachment{Node: "old", ID: "disk"}, nil, hosts
		}
		a.recorded = []storagev1.VolumeAttachment{{Status: storagev1.VolumeAttachmentStatus{Attached: true}, Spec: storagev1.VolumeAttachmentSpec{
			NodeName: "new", Source: storagev1.VolumeAttachmentSource{PersistentVolumeName: new("pv")}}}}
		w.run(5)
		a.expect(v1alpha1.PhasePrimary, "Replicating")
		a.recorded[0].Spec.NodeName = "old"
		w.run(5)
		a.expect(v1alpha1.PhasePrimary, v1alpha1.ReasonStaleAttachment)
	}
}
