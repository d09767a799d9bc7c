package volume

import (
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

// restoredBench has a Volume without status, and one of its extents on each node.
func restoredBench(t *testing.T) *bench {
	b := newBench(t)
	b.s.Now, b.s.Past = time.Now(), Past{Uncertain: true, Evidence: "it has a PersistentVolume"}
	for i, id := range []string{"r2", "r10", "r0"} {
		b.s.Pools[0].Status.Nodes[i].Search = &v1alpha1.ExtentSearch{Volumes: []string{"uid"}, Unlisted: []v1alpha1.UnlistedExtent{{Volume: "pvc-1", Replica: id}}}
	}
	return b
}

func TestAdoptionWaits(t *testing.T) {
	node := func(s *State) *v1alpha1.PoolNode { return &s.Pools[0].Status.Nodes[0] }
	choose := func(value string) func(*State) {
		return func(s *State) { s.Volume.Annotations = map[string]string{v1alpha1.AnnotationAdopt: value} }
	}
	for name, tc := range map[string]struct {
		edit  func(*State)
		words string
	}{
		"no pool yet":        {func(s *State) { s.Pools = nil }, "restore its StoragePools"},
		"not its pool yet":   {func(s *State) { s.Volume.Spec.Pool = "fast" }, "may have newer replicas"},
		"pool has no status": {func(s *State) { s.Pools[0].Status.Nodes = nil }, "node node0 in pool pool"},
		"old report":         {func(s *State) { node(s).Search.Volumes = nil }, "node node0 in pool pool"},
		"old IO container":   {func(s *State) { node(s).Search, node(s).Extents = nil, 1 }, "node node0 in pool pool"},
		"disk of a former pool object": {func(s *State) {
			node(s).Disks = &[]v1alpha1.PoolDisk{{State: v1alpha1.DiskForeign, Reason: "OtherPool"}}
		}, "node node0 in pool pool"},
		"node has not joined": {func(s *State) { node(s).Search.Unlisted = nil }, "exactly one intact"},
		"damaged":             {func(s *State) { node(s).Search.Unlisted[0].Damaged = true }, "(damaged)"},
		"two volumes":         {func(s *State) { node(s).Search.Unlisted[0].Replica = "r0" }, "exactly one intact"},
		"owner may be gone":   {func(s *State) { s.Volume.OwnerReferences = []metav1.OwnerReference{{Kind: "App", UID: "gone"}} }, "owner reference"},
		"deleted, with an old attachment": {func(s *State) {
			s.Volume.DeletionTimestamp, s.Volume.Finalizers = new(metav1.Now()), []string{v1alpha1.FinalizerData}
			s.Volume.Spec.Attachment = &v1alpha1.VolumeAttachment{Node: "node0", ID: "a"}
		}, "deleted with it"},
		"choice without key": {choose("none"), `must start with "uid:"`},
		"empty choice":       {choose("uid:"), "at least one"},
		"unknown choice":     {choose("uid:r7@node0/pool"), "no pool reports"},
	} {
		t.Run(name, func(t *testing.T) {
			b := restoredBench(t)
			b.s.ClaimGone, b.s.Volume.Spec.Claim = true, "shop/data"
			tc.edit(b.s)
			b.settle()
			b.condition(v1alpha1.ConditionPlaced, v1alpha1.ReasonPlacementLost)
			st := b.s.Volume.Status
			message := meta.FindStatusCondition(st.Conditions, v1alpha1.ConditionPlaced).Message
			if len(st.Replicas) > 0 || !strings.Contains(message, tc.words) || !strings.Contains(message, "kubectl annotate volume pvc-1") {
				t.Errorf("replicas %v, message %q", st.Replicas, message)
			}
		})
	}
}

func TestAdoptionRecord(t *testing.T) {
	for choice, voters := range map[string][]string{"": {"r0", "r10", "r2"}, " UID: R2@node0/pool , r0@node2/pool": {"r0", "r2"}, "uid: None": {"r11", "r12", "r13"}} {
		b := restoredBench(t)
		b.s.Volume.Annotations = map[string]string{v1alpha1.AnnotationAdopt: choice}
		b.pass()
		b.pass()
		if st := b.s.Volume.Status; !slices.Equal(st.Voters, voters) || st.Initialized == (voters[0] == "r11") {
			t.Errorf("choice %q: %+v", choice, st)
		}
	}
}

// TestRestoredObjectsOfFormerReplica: r1 was replaced after the backup was made.
func TestRestoredObjectsOfFormerReplica(t *testing.T) {
	b := restoredBench(t)
	d := b.settings.Replica(b.s.Volume, v1alpha1.VolumeReplica{ID: "r1", Node: "node1", Pool: "pool"}, resources.Sight{})
	svc := b.settings.ReplicaService(b.s.Volume, "r1")
	d.OwnerReferences, svc.OwnerReferences = nil, nil
	b.s.Deployments[d.Name], b.s.Services[svc.Name] = *d, *svc
	b.settle()
	if len(b.s.Deployments) != 4 || len(b.s.Services) != 4 {
		t.Errorf("three replicas and a target have %d Deployments and %d Services", len(b.s.Deployments), len(b.s.Services))
	}
}

// TestAdoptedCloneFindsSource restores the Snapshot after the clone.
func TestAdoptedCloneFindsSource(t *testing.T) {
	b := restoredBench(t)
	b.s.Volume.Spec.Source = &v1alpha1.VolumeSource{Snapshot: "s", Size: b.s.Volume.Spec.Size}
	x := &v1alpha1.Snapshot{Spec: v1alpha1.SnapshotSpec{Volume: "base"}, Status: v1alpha1.SnapshotStatus{UsedBy: []string{"pvc-1"}}}
	b.s.Source = Source{Snapshot: x, Address: "10.0.0.9:4501", Key: "key"}
	b.settle()
	b.condition(v1alpha1.ConditionRestored, reasonSourceUnknown)
	if src := b.s.Volume.Status.Source; src.Address != "" || len(b.s.Deployments) != 4 {
		t.Fatalf("source %+v, %d Deployments", src, len(b.s.Deployments))
	}
	x.Status.Seq, x.Status.Conditions = 7, []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue}}
	b.pass()
	if src := b.s.Volume.Status.Source; src.Seq != 7 || src.Volume != "base" {
		t.Errorf("source %+v", src)
	}
}

// TestAbandonedVolume deletes the claim of a volume that was placed while the claim was pending.
func TestAbandonedVolume(t *testing.T) {
	for name, tc := range map[string]struct {
		before  func(*bench)
		deleted bool
	}{
		"never bound":              {func(*bench) {}, true},
		"provisioner may work":     {func(b *bench) { b.s.Volume.CreationTimestamp.Time = b.s.Now }, false},
		"has a PersistentVolume":   {func(b *bench) { b.s.Past.Bound = true }, false},
		"had a PersistentVolume":   {func(b *bench) { b.s.Past.Bound = true; b.settle(); b.s.Past.Bound = false }, false},
		"attached and detached":    {func(b *bench) { b.s.Volume.Generation = 3 }, false},
		"for initiators":           {func(b *bench) { b.s.Volume.Spec.Initiators = []string{"iqn.2026-01.x:y"} }, false},
		"restored with its status": {func(b *bench) { b.s.Volume.UID = "restored" }, false},
		"of an older release":      {func(b *bench) { b.s.Volume.Status.Provisioning = "" }, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.s.Now, b.s.Volume.Spec.Claim, b.s.Past.Pending = time.Now(), "shop/data", true
			b.serve()
			b.s.Past.Pending = false
			tc.before(b)
			b.s.ClaimGone = true
			plan, _ := b.pass()
			if deleted := slices.Contains(plan.Delete, client.Object(b.s.Volume)); deleted != tc.deleted {
				t.Errorf("deleted: %v", deleted)
			}
		})
	}
}

// Kubernetes never detaches a restored host that has no VolumeAttachment.
func TestAdoptionDropsUnknownHosts(t *testing.T) {
	for _, share := range []bool{false, true} {
		b := restoredBench(t)
		hosts := v1alpha1.Hosts{{VolumeAttachment: v1alpha1.VolumeAttachment{Node: "node0", ID: "a"}}, {VolumeAttachment: v1alpha1.VolumeAttachment{Node: "node1", ID: "b"}}}
		if spec := &b.s.Volume.Spec; share {
			spec.Share, spec.Clients, b.s.Past.mounted = true, hosts, []string{"node1"}
		} else {
			spec.Writers, b.s.Past.Attached = hosts, []string{"node1"}
		}
		var users []v1alpha1.VolumeAttachment
		for range 2 {
			plan, _ := b.pass()
			for _, o := range plan.Update {
				if v, ok := o.(*v1alpha1.Volume); ok {
					users = v.Users()
				}
			}
		}
		if len(users) != 1 || users[0].ID != "b" {
			t.Errorf("share %t: %v", share, users)
		}
	}
}
