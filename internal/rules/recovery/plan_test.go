package recovery_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/description"
	"github.com/cask-storage/cask/internal/rules/inspection"
	"github.com/cask-storage/cask/internal/rules/pv"
	"github.com/cask-storage/cask/internal/rules/recovery"
	"github.com/cask-storage/cask/pkg/block/origin"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/replication"
)

const storedAs = "7d1f0a52-3c4b-4e61-9a77-0123456789ab"

func day(n int) metav1.Time { return metav1.NewTime(time.Date(2030, 1, n, 0, 0, 0, 0, time.UTC)) }

// disk is an extent before it is encoded.
type disk struct {
	recovery.Extent
	record *replication.Description // nil: it has no description
	about  description.Volume
}

// disksOf returns the extents of a healthy volume with the claim shop/data.
func disksOf(volume string, ids ...quorum.ReplicaID) (all []*disk) {
	for _, id := range ids {
		d := &disk{
			record: &replication.Description{Version: 1, Epoch: 5, Revision: 1, Voters: ids, Level: quorum.Quorum, MinVoters: len(ids)/2 + 1},
			about: description.Volume{UID: "first", Created: day(1), Spec: v1alpha1.VolumeSpec{Size: resource.MustParse("1Gi"), Replicas: int32(len(ids))},
				Binding: &pv.Binding{Namespace: "shop", Name: "data", Created: day(1)}},
		}
		d.Volume, d.Replica, d.Node, d.Pool = volume, string(id), "node-"+string(id), "p"
		d.Report = inspection.Report{Extent: d.Name(), Size: 1 << 30, RecordSize: 8192, Mark: 100, Promised: 5, Described: 5, HasData: true,
			History: history.History{{Epoch: 1, First: 1}, {Epoch: 5, First: 50}}}
		all = append(all, d)
	}
	return all
}

func (d *disk) encode() recovery.Extent {
	x := d.Extent
	if d.record != nil {
		d.record.Volume = d.about.Encode()
		x.Report.Description, _ = json.Marshal(d.record)
	}
	return x
}

// world is the input of one case.
type world struct {
	disks []*disk
	recovery.State
	recovery.Options
}

func (w *world) each(edit func(*disk)) {
	for _, d := range w.disks {
		edit(d)
	}
}

func (w *world) decide(t *testing.T) *recovery.Plan {
	t.Helper()
	w.Extents = nil
	w.each(func(d *disk) { w.Extents = append(w.Extents, d.encode()) })
	plan, err := recovery.Decide(&w.State, w.Options)
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

func (w *world) addClaim(name, volume string) {
	w.State.Claims = append(w.State.Claims, corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name},
		Spec: corev1.PersistentVolumeClaimSpec{VolumeName: volume}})
}

// addClaimless adds a PersistentVolume of v that was bound to shop/data.
func (w *world) addClaimless(policy corev1.PersistentVolumeReclaimPolicy) {
	p, _ := pv.Binding{Namespace: "shop", Name: "data"}.Objects(&v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "v"}})
	p.Spec.ClaimRef.UID, p.Spec.PersistentVolumeReclaimPolicy = "bound", policy
	w.PersistentVolumes = append(w.PersistentVolumes, *p)
}

// addReplaced adds r9, which was a voter in an earlier epoch.
func (w *world) addReplaced() *disk {
	d := disksOf("v", "r9", "r1", "r2")[0]
	d.record.Epoch, d.Report.Described, d.Report.Promised, d.Report.History, d.Report.Mark = 1, 1, 1, d.Report.History[:1], 400
	w.disks = append(w.disks, d)
	return d
}

func summarize(v *recovery.Volume) string {
	var used []string
	for _, r := range v.Replicas {
		if id, _, _ := strings.Cut(r.Extent, "@"); r.Used {
			used = append(used, id)
		}
	}
	return strings.TrimSpace(fmt.Sprintf("%s %v %s", v.Action, used, v.Claim))
}

// planCase is an edit of three intact extents, and the plan for them.
type planCase struct {
	name string
	edit func(w *world)
	want string
	loss string // words; empty: there must be none
	says string // words of the reason or the notes
}

func checkPlans(t *testing.T, cases []planCase) {
	t.Helper()
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			w := &world{disks: disksOf("v", "r0", "r1", "r2")}
			c.edit(w)
			plan := w.decide(t)
			v := plan.Volumes[0]
			if got := summarize(v); got != c.want || len(plan.Volumes) != 1 {
				t.Errorf("%s, want %s: %+v", got, c.want, v)
			}
			if !strings.Contains(v.Loss, c.loss) || (v.Loss == "") != (c.loss == "") {
				t.Errorf("loss %q, want %q", v.Loss, c.loss)
			}
			if said := fmt.Sprint(v.Reason, v.Notes); !strings.Contains(said, c.says) {
				t.Errorf("it says %q, want %q", said, c.says)
			}
		})
	}
}

func TestDecide(t *testing.T) {
	const whole = "Recover [r0 r1 r2] shop/data"
	forget := func(d *disk) { d.record, d.Report.Described = nil, 0 }
	checkPlans(t, []planCase{
		{"all voters", func(*world) {}, whole, "", ""},
		{"a replaced replica with more operations", func(w *world) { w.addReplaced() }, whole, "", ""},
		{"only the replaced replica", func(w *world) { w.disks = nil; w.addReplaced() }, "Blocked [r9] shop/data", "flushed ones too", "--accept-loss"},
		{"one voter is missing", func(w *world) { w.disks = w.disks[1:] }, "Blocked [r1 r2] shop/data", "have every flushed write", "--accept-loss"},
		{"and that is accepted", func(w *world) { w.disks, w.AcceptLoss = w.disks[1:], true }, "Recover [r1 r2] shop/data", "r0 voted", ""},
		{"it could have gone on alone", func(w *world) { w.disks = w.disks[1:]; w.each(func(d *disk) { d.record.MinVoters = 1 }) },
			"Blocked [r1 r2] shop/data", "flushed ones too", ""},
		{"one is missing and one is empty", func(w *world) { w.disks = w.disks[1:]; w.disks[0].Report.HasData = false }, "Blocked [r1 r2] shop/data", "flushed ones too", ""},
		{"a new replica is missing", func(w *world) { w.each(func(d *disk) { d.record.Joining = []quorum.ReplicaID{"r3"} }) }, whole, "", ""},
		{"the only replica was moving", func(w *world) { w.disks = disksOf("v", "r0"); w.disks[0].record.Joining = []quorum.ReplicaID{"r1"} },
			"Blocked [r0] shop/data", "r1 may have become a voter", ""},
		{"a damaged voter", func(w *world) { w.disks[0].Damaged = true }, "Blocked [r1 r2] shop/data", "r0 voted", ""},
		{"an unread voter is no accepted loss", func(w *world) { w.disks[0].Report.Error, w.AcceptLoss = "in use", true },
			"Blocked [r1 r2] shop/data", "r0 voted", "--without v-r0@node-r0"},
		{"unless it is named", func(w *world) { w.disks[0].Report.Error, w.AcceptLoss, w.Without = "in use", true, []string{"v-r0"} },
			"Recover [r1 r2] shop/data", "r0 voted", ""},
		{"a description of a later release", func(w *world) { w.disks[0].record.Version, w.AcceptLoss = 2, true }, "Blocked [r1 r2] shop/data", "r0 voted", "was not read"},
		{"no data", func(w *world) { w.each(func(d *disk) { d.Report.HasData = false }) }, "Blocked [r0 r1 r2]", "", "no extent"},
		{"an older release", func(w *world) { w.each(forget) }, "Blocked [r0 r1 r2]", "do not say which replicas voted", "--accept-loss"},
		{"an older release, with a replaced replica", func(w *world) { w.addReplaced(); w.each(forget); w.AcceptLoss = true },
			"Recover [r0 r1 r2]", "older release", "its extents name none"},
		{"a downgrade", func(w *world) { w.disks[1].Report.Described, w.AcceptLoss = 0, true }, "Recover [r0 r1 r2]", "older release", "out of date"},
		{"a replica that a stale description does not list", func(w *world) {
			d := disksOf("v", "r3")[0]
			forget(d)
			d.Report.History = append(d.Report.History, history.Entry{Epoch: 6, First: 90})
			w.disks, w.AcceptLoss = append(w.disks, d), true
		}, "Recover [r3]", "older release", ""},
		{"an extent from before an earlier recovery", func(w *world) {
			d := w.addReplaced()
			d.Replica, d.about.UID, d.about.Created = "r0", "earlier", day(0)
		}, whole, "", ""},
		{"started empty later", func(w *world) { d := w.addReplaced(); d.about.UID, d.about.Created = "later", day(9) }, "Blocked [r0 r1 r2] shop/data", "", "do not belong together"},
		{"a copied disk", func(w *world) { d := disksOf("v", "r0", "r1", "r2")[0]; d.Node = "twin"; w.disks = append(w.disks, d) },
			"Blocked [r0 r0 r1 r2] shop/data", "", "do not belong together"},
		{"histories that contradict", func(w *world) { w.disks[2].Report.History[1].First = 60 }, "Blocked [r0 r1 r2] shop/data", "", "do not belong together"},
		{"a restored Volume knows a newer replica", func(w *world) {
			w.Volumes = []v1alpha1.Volume{{ObjectMeta: metav1.ObjectMeta{Name: "v", Annotations: map[string]string{
				v1alpha1.AnnotationReplicas: `{"next":8,"replicas":[{"id":"r7","node":"gone"}]}`}}}}
		}, "Blocked [r0 r1 r2] shop/data", "r7 on node gone", ""},
		{"a restored Volume is deleted", func(w *world) {
			w.Volumes = []v1alpha1.Volume{{ObjectMeta: metav1.ObjectMeta{Name: "v", DeletionTimestamp: new(day(1))}}}
		}, "Blocked [r0 r1 r2] shop/data", "", "would be deleted with it"},
		{"content that claims to be a copy", func(w *world) {
			w.each(func(d *disk) {
				forget(d)
				d.Report.Copy = &inspection.Copy{Size: 1 << 20, Source: "volume secret, cask:seq 7"}
			})
			w.AcceptLoss = true
		}, "Blocked [r0 r1 r2]", "older release", "volume secret"},
	})
}

func TestDecideClaims(t *testing.T) {
	checkPlans(t, []planCase{
		{"deleted", func(w *world) { w.disks[1].record.Revision, w.disks[1].about.Deleted = 2, true }, "Skip [r0 r1 r2]", "", "recover v"},
		{"deleted, and named", func(w *world) { w.each(func(d *disk) { d.about.Deleted = true }); w.Only = []string{"shop/data"} }, "Recover [r0 r1 r2]", "", "was deleted"},
		{"released", func(w *world) { w.each(func(d *disk) { d.about.Binding.Released = true }) }, "Recover [r0 r1 r2]", "", "was deleted"},
		{"a later claim of the name", func(w *world) {
			later := disksOf("w", "r0", "r1")[0]
			later.about.Binding.Created = day(2)
			w.disks, w.Only = append(w.disks, later), []string{"v"}
		}, "Recover [r0 r1 r2]", "", "had volume w"},
		{"a pending claim has the name", func(w *world) { w.addClaim("data", "") }, "Blocked [r0 r1 r2]", "", "--claim v=NAME"},
		{"another name", func(w *world) {
			w.addClaim("data", "empty")
			w.Options.Claims = map[string]types.NamespacedName{"v": {Namespace: "shop", Name: "old"}}
		}, "Recover [r0 r1 r2] shop/old", "", ""},
		{"interrupted after the PersistentVolume", func(w *world) {
			p, _ := pv.Binding{Namespace: "shop", Name: "old"}.Objects(&v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "v"}})
			w.PersistentVolumes = append(w.PersistentVolumes, *p)
		}, "Recover [r0 r1 r2] shop/old", "", ""},
		{"Kubernetes is about to delete its PersistentVolume", func(w *world) { w.addClaimless(corev1.PersistentVolumeReclaimDelete) },
			"Blocked [r0 r1 r2]", "", "would delete the recovered volume"},
		{"or will when its claim is gone", func(w *world) {
			w.addClaimless(corev1.PersistentVolumeReclaimDelete)
			w.addClaim("data", "v")
			w.State.Claims[0].DeletionTimestamp = new(day(3))
		}, "Blocked [r0 r1 r2] shop/data", "", "would delete the recovered volume"},
		{"its PersistentVolume is retained", func(w *world) { w.addClaimless(corev1.PersistentVolumeReclaimRetain) }, "Recover [r0 r1 r2]", "", "left as it is"},
	})
}

func TestObjects(t *testing.T) {
	w := &world{disks: slices.Concat(disksOf("clone", "r0"), disksOf("v", "r4"))}
	clone, v := w.disks[0], w.disks[1]
	clone.about.Binding.Name, clone.about.Spec.Source = "copy", &v1alpha1.VolumeSource{Snapshot: "temporary", Size: resource.MustParse("1Gi")}
	clone.about.Source, clone.Report.Size = &description.Source{Volume: "v", Seq: 70}, 2<<30+origin.Head(1<<30)
	v.about.Spec.Locality, v.about.Spec.PreferredNode, v.about.Labels = v1alpha1.LocalityStrict, "former-name", map[string]string{v1alpha1.LabelStandby: "Standby"}
	v.Report.Promised, v.record.Joining, v.record.MinVoters = 1<<40, []quorum.ReplicaID{"r6"}, 2
	v.Report.Snapshots = []inspection.Snapshot{{Name: storedAs, Seq: 7}, {Name: "before-rollback", Seq: 8}, {Name: "8" + storedAs[1:], Seq: 70}}
	v.about.Snapshots = []description.Snapshot{{Name: "daily", StoredAs: storedAs, Epoch: 1, Seq: 7, VolumeSnapshot: "shop/monday"}, {Name: "dropped", StoredAs: "x", Seq: 9}}
	plan := w.decide(t)

	if spec := plan.Volumes[0].Object.Spec; spec.Size.String() != "2Gi" || spec.Source.Snapshot != "v-70" || len(plan.Volumes[0].Notes) > 0 {
		t.Errorf("the clone, which has grown: %+v, %+v", spec, plan.Volumes[0])
	}
	got := plan.Volumes[1]
	if got.Object.Spec.PreferredNode != "node-r4" || got.Object.Labels[v1alpha1.LabelStandby] == "" || got.Known.Promised != 1<<40 || got.Known.Next != 7 {
		t.Errorf("%+v, known %+v", got.Object, got.Known)
	}
	var snapshots []string
	for _, s := range got.Snapshots {
		snapshots = append(snapshots, fmt.Sprint(s.Name, " ", s.Handle, " ", s.VolumeSnapshot))
		if !s.Object.LostStatus() {
			t.Errorf("snapshot %s would be taken again", s.Name)
		}
	}
	if want := []string{"daily v/1.7 shop/monday", "v-70 v/5.70 "}; !slices.Equal(snapshots, want) {
		t.Errorf("snapshots %q, want %q", snapshots, want)
	}
}

// TestImportedStaysImported: otherwise its xfs would not mount next to another one of that image.
func TestImportedStaysImported(t *testing.T) {
	w := &world{disks: disksOf("v", "r0")}
	w.disks[0].about = description.Of(&v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{v1alpha1.AnnotationImported: "true"}}}, nil)
	if v := w.decide(t).Volumes[0].Object; !v.Imported() {
		t.Errorf("annotations %v", v.Annotations)
	}
}

// TestSnapshotOfACloneStaysTemporary: no one knows of it, so it would keep the data of its volume indefinitely.
func TestSnapshotOfACloneStaysTemporary(t *testing.T) {
	for source, temporary := range map[string]string{"clone-c": "c", "daily": ""} {
		w := &world{disks: slices.Concat(disksOf("c", "r0"), disksOf("v", "r0"))}
		w.disks[0].about.Spec.Source, w.disks[0].about.Source = &v1alpha1.VolumeSource{Snapshot: source}, &description.Source{Volume: "v", Seq: 70}
		w.disks[1].Report.Snapshots = []inspection.Snapshot{{Name: storedAs, Seq: 70}}
		if s := w.decide(t).Volumes[1].Snapshots[0].Object; s.Annotations[v1alpha1.AnnotationTemporary] != temporary {
			t.Errorf("the source %s has the annotations %v", source, s.Annotations)
		}
	}
}

func TestSnapshotNameIsTaken(t *testing.T) {
	w := &world{disks: slices.Concat(disksOf("v", "r0"), disksOf("w", "r0"))}
	w.each(func(d *disk) {
		d.Report.Snapshots = []inspection.Snapshot{{Name: storedAs, Seq: 7}, {Name: "8" + storedAs[1:], Seq: 8}}
		d.about.Snapshots = []description.Snapshot{{Name: "daily", StoredAs: storedAs, Epoch: 1, Seq: 7}, {Name: "weekly", StoredAs: "8" + storedAs[1:], Epoch: 1, Seq: 8}}
	})
	w.Snapshots = []v1alpha1.Snapshot{{ObjectMeta: metav1.ObjectMeta{Name: "daily"}, Spec: v1alpha1.SnapshotSpec{Volume: "other"}}}
	var names []string
	for _, v := range w.decide(t).Volumes {
		names = append(names, v.Snapshots[0].Object.Name, v.Snapshots[1].Object.Name)
	}
	if want := []string{"v-7", "weekly", "w-7", "w-8"}; !slices.Equal(names, want) {
		t.Errorf("%v, want %v", names, want)
	}
}

// TestClaimAfterwards follows the note of a volume that is recovered without a claim.
func TestClaimAfterwards(t *testing.T) {
	for fileSystem, edit := range map[string]func(*disk){
		"xfs":  func(d *disk) { d.about.Binding.FileSystem, d.about.Binding.Released = "xfs", true },
		"ext4": func(d *disk) { d.record, d.Report.FileSystem = nil, "ext4" },
	} {
		w := &world{disks: disksOf("v", "r0"), Options: recovery.Options{AcceptLoss: true}}
		edit(w.disks[0])
		v := w.decide(t).Volumes[0].Object
		v.Status.Replicas = []v1alpha1.VolumeReplica{{ID: "r0"}}
		w.disks, w.Volumes, w.Options.Claims = nil, []v1alpha1.Volume{*v}, map[string]types.NamespacedName{"v": {Namespace: "shop", Name: "old"}}
		plan := w.decide(t)
		if len(plan.Volumes) != 1 || summarize(plan.Volumes[0]) != "Recover [] shop/old" || plan.Volumes[0].Binding.FileSystem != fileSystem {
			t.Fatalf("%s: %+v", fileSystem, plan.Volumes)
		}
		p, claim := plan.Volumes[0].Binding.Objects(v)
		w.PersistentVolumes, w.State.Claims = []corev1.PersistentVolume{*p}, []corev1.PersistentVolumeClaim{*claim}
		w.Options.Claims["v"] = types.NamespacedName{Namespace: "other", Name: "second"}
		if got := w.decide(t).Volumes[0]; got.Acts() {
			t.Errorf("%s: it gets a second claim: %+v", fileSystem, got)
		}
	}
}

func TestTypingErrors(t *testing.T) {
	x := disksOf("v", "r0")[0].encode()
	for _, o := range []recovery.Options{
		{Only: []string{"w"}}, {Only: []string{"shop/date"}}, {Without: []string{"r0"}}, {Without: []string{"v-r0@elsewhere"}},
		{Claims: map[string]types.NamespacedName{"shop/data": {}}},
	} {
		if _, err := recovery.Decide(&recovery.State{Extents: []recovery.Extent{x}}, o); err == nil {
			t.Errorf("%+v is accepted", o)
		}
	}
}

func TestCommandsForDisks(t *testing.T) {
	other := func(id string) *[]v1alpha1.PoolDisk {
		return &[]v1alpha1.PoolDisk{{Reason: "OtherPool", Message: "… kubectl annotate --overwrite storagepool p cask.storage/adopt-disks=" + id}}
	}
	w := &world{State: recovery.State{Pools: []v1alpha1.StoragePool{{
		ObjectMeta: metav1.ObjectMeta{Name: "p", Annotations: map[string]string{v1alpha1.AnnotationRenamedNodes: "a=b"}},
		Status: v1alpha1.StoragePoolStatus{Nodes: []v1alpha1.PoolNode{
			{Name: "n1", Search: &v1alpha1.ExtentSearch{}, Disks: other("11-1")}, {Name: "n2", Search: &v1alpha1.ExtentSearch{}, Disks: other("22-2")},
			{Name: "n3", Message: "… cask.storage/renamed-nodes=old.example=n3; if the disk is lost …"}}}}}}}
	want := []string{"kubectl annotate --overwrite storagepool p cask.storage/adopt-disks=11-1,22-2",
		"kubectl annotate --overwrite storagepool p cask.storage/renamed-nodes=a=b,old.example=n3"}
	if plan := w.decide(t); !slices.Equal(plan.Commands, want) {
		t.Errorf("%q, want %q", plan.Commands, want)
	}
}

func TestRevival(t *testing.T) {
	named := recovery.Options{Only: []string{"v"}, AcceptLoss: true}
	for _, c := range []struct {
		name   string
		ready  []string // nodes
		edit   func(*v1alpha1.VolumeStatus)
		o      recovery.Options
		want   string
		voters []string
	}{
		{"the majority is gone", []string{"r0"}, nil, named, "Revive [r0]", []string{"r0"}},
		{"not named", []string{"r0"}, nil, recovery.Options{AcceptLoss: true}, "Blocked [r0]", nil},
		{"not accepted", []string{"r0"}, nil, recovery.Options{Only: named.Only}, "Blocked [r0]", nil},
		{"one is gone", []string{"r0", "r1"}, nil, named, "Skip []", nil},
		{"one is gone at the level one", []string{"r0", "r1"}, func(st *v1alpha1.VolumeStatus) { st.Level = "one" }, named, "Revive [r0 r1]", []string{"r0", "r1"}},
		{"a full disk is not lost", []string{"r0", "r1"}, func(st *v1alpha1.VolumeStatus) { st.Replicas[1].State, st.Replicas[1].Reason = "Failed", "NoSpace" }, named, "Skip []", nil},
		{"a missing extent is", []string{"r0", "r1"}, func(st *v1alpha1.VolumeStatus) {
			st.Replicas[1].State, st.Replicas[1].Reason = "Failed", "ExtentMissing"
		}, named, "Revive [r0]", []string{"r0"}},
		{"it serves on nodes that are not ready", []string{"r0"}, func(st *v1alpha1.VolumeStatus) { st.State = v1alpha1.VolumeHealthy }, named, "Skip []", nil},
		{"only a former voter is left", []string{"r2"}, func(st *v1alpha1.VolumeStatus) { st.Voters = st.Voters[:2] }, named, "Revive [r2]", []string{"r2"}},
		{"nothing is left", nil, nil, named, "Blocked []", nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			st := v1alpha1.VolumeStatus{Epoch: 7, Initialized: true, Level: "quorum", Voters: []string{"r0", "r1", "r2"}, State: v1alpha1.VolumeSuspended}
			for _, id := range st.Voters {
				st.Replicas = append(st.Replicas, v1alpha1.VolumeReplica{ID: id, Node: id, State: v1alpha1.ReplicaInSync})
			}
			if c.edit != nil {
				c.edit(&st)
			}
			w := &world{Options: c.o, State: recovery.State{Volumes: []v1alpha1.Volume{{ObjectMeta: metav1.ObjectMeta{Name: "v"}, Status: st}}}}
			for _, name := range c.ready {
				w.Nodes = append(w.Nodes, corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name},
					Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}}})
			}
			v := w.decide(t).Volumes[0]
			if got := summarize(v); got != c.want {
				t.Fatalf("%s, want %s: %+v", got, c.want, v)
			}
			if st = v.Object.Status; v.Acts() && (!slices.Equal(st.Voters, c.voters) || len(st.Replicas) != len(c.voters) ||
				st.Epoch != 8 || st.LostEpoch != 8 || st.Level != "one" || st.NextReplica != 3 || v.Loss == "") {
				t.Errorf("status %+v, loss %q", st, v.Loss)
			}
		})
	}
}

// FuzzReport: what a disk has is not trusted.
func FuzzReport(f *testing.F) {
	d := disksOf("v", "r0")[0]
	d.Report.Copy, d.Report.Snapshots = &inspection.Copy{Size: 1, Source: "volume w, cask:seq 1"}, []inspection.Snapshot{{Name: storedAs, Seq: 1}}
	for range 2 {
		line, _ := json.Marshal(d.encode().Report)
		f.Add(line)
		d.record = nil
	}
	f.Fuzz(func(_ *testing.T, line []byte) {
		x := d.Extent
		x.Report = inspection.Parse(line)[x.Name()]
		_, _ = recovery.Decide(&recovery.State{Extents: []recovery.Extent{x}}, recovery.Options{AcceptLoss: true})
	})
}

func TestShare(t *testing.T) {
	share := &v1alpha1.Volume{Spec: v1alpha1.VolumeSpec{Share: true, Writers: v1alpha1.Hosts{{}}, Clients: v1alpha1.Hosts{{}}, ShareAccess: v1alpha1.ShareAccess{SMBSecret: "people"}}}
	for _, current := range []bool{true, false} {
		w := &world{disks: disksOf("v", "r0")}
		w.disks[0].about, w.Options.Claims = description.Of(share, nil), map[string]types.NamespacedName{"v": {Namespace: "shop", Name: "files"}}
		if !current {
			w.disks[0].record.Epoch, w.disks[0].Report.Described = 1, 1
		}
		got := w.decide(t).Volumes[0]
		if s := got.Object.Spec; !s.Share || s.Writers != nil || s.Clients != nil || s.IsOpen() != current || !strings.Contains(fmt.Sprint(got.Notes), `smbSecret "people"`) {
			t.Errorf("current %t: %+v, notes %q", current, s, got.Notes)
		}
		if _, claim := got.Binding.Objects(got.Object); claim.Spec.AccessModes[0] != corev1.ReadWriteMany || got.Binding.VolumeMode == corev1.PersistentVolumeBlock {
			t.Errorf("%+v", claim.Spec)
		}
	}
}
