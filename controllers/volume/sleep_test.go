package volume

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/placement"
)

// idleBench has a healthy volume that has been unused for longer than its sleepAfter.
func idleBench(t *testing.T, change func(*bench)) *bench {
	b := newBench(t)
	b.s.Now = time.Unix(1e9, 0)
	b.s.Volume.CreationTimestamp = metav1.NewTime(b.s.Now)
	b.s.Volume.Spec.SleepAfter = &metav1.Duration{Duration: time.Minute}
	if change != nil {
		change(b)
	}
	b.serve()
	b.s.Now = b.s.Now.Add(2 * time.Minute)
	return b
}

func sleepingBench(t *testing.T, change func(*bench)) *bench {
	b := idleBench(t, change)
	b.settleStops()
	b.wantPhase(v1alpha1.PhaseAsleep, "")
	return b
}

// settleStops settles while the garbage collector removes stopped Deployments with their pods.
func (b *bench) settleStops() {
	b.Helper()
	for b.settle(); b.collect(func(string) bool { return true }); {
		b.settle()
	}
}

// collect removes the stopped Deployments for which ended is true, and reports whether there was one.
func (b *bench) collect(ended func(name string) bool) (removed bool) {
	for _, name := range b.deploymentNames() {
		if d := b.s.Deployments[name]; d.DeletionTimestamp != nil && ended(name) {
			delete(b.s.Deployments, name)
			b.s.Pods = slices.DeleteFunc(b.s.Pods, func(p corev1.Pod) bool {
				return p.Labels[v1alpha1.LabelRole] == d.Labels[v1alpha1.LabelRole] && p.Labels[v1alpha1.LabelReplica] == d.Labels[v1alpha1.LabelReplica]
			})
			removed = true
		}
	}
	return removed
}

func (b *bench) deploymentNames() (names []string) {
	for name := range b.s.Deployments {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

func (b *bench) wantPhase(phase, reason string) {
	b.Helper()
	if s := b.s.Volume.Status.Sleep; s == nil || s.Phase != phase || reason != "*" && s.Reason != reason {
		b.Fatalf("status.sleep is %+v, want %s for %q", s, phase, reason)
	}
}

func (b *bench) annotate(key, value string) {
	metav1.SetMetaDataAnnotation(&b.s.Volume.ObjectMeta, key, value)
}

func (b *bench) guarded(node string) bool {
	return (&pass{State: b.s, settings: b.settings, want: &b.s.Volume.Status}).holdsNode(b.node(node))
}

func TestSleepStopsTheTargetFirst(t *testing.T) {
	b := idleBench(t, nil)
	if plan, _ := b.pass(); len(plan.stop) > 0 {
		t.Fatalf("%d Deployments are stopped in the pass that records the phase", len(plan.stop))
	}
	b.settle()
	for name, d := range b.s.Deployments {
		if stopped := d.DeletionTimestamp != nil; stopped != (name == resources.TargetName("pvc-1")) {
			t.Errorf("while the target has its pod, %s is stopped: %v", name, stopped)
		}
	}
	b.events = nil
	b.settleStops()
	st := b.s.Volume.Status
	if st.State != v1alpha1.VolumeAsleep || len(b.s.Deployments)+len(b.s.Pods) > 0 || len(b.s.Services) != 1 || b.s.Budget != nil || st.Target.Address == "" {
		t.Errorf("%s with %v, %d Services, budget %v, address %q", st.State, b.deploymentNames(), len(b.s.Services), b.s.Budget, st.Target.Address)
	}
	if slices.ContainsFunc(st.Conditions, func(c metav1.Condition) bool { return c.Status == metav1.ConditionFalse }) ||
		slices.ContainsFunc(b.events, func(e Event) bool { return e.Warning }) {
		t.Errorf("sleep looks like a problem: %+v, %+v", st.Conditions, b.events)
	}
}

func takenSnapshot(change func(*v1alpha1.Snapshot)) func(*bench) {
	return func(b *bench) {
		x := v1alpha1.Snapshot{ObjectMeta: metav1.ObjectMeta{Name: "s"}, Status: v1alpha1.SnapshotStatus{Seq: 9,
			Conditions: []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue}}}}
		change(&x)
		b.s.neighbors.snapshots = []v1alpha1.Snapshot{x}
	}
}

func after(d time.Duration) func(*bench) { return func(b *bench) { b.s.Now = b.s.Now.Add(d) } }

func TestWhatWakes(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		change       func(*bench)
		reason, task string
	}{
		"nothing":         {after(6 * day), "", ""},
		"an attachment":   {func(b *bench) { b.attach("node1") }, "InUse", ""},
		"sleep is off":    {func(b *bench) { b.s.Volume.Spec.SleepAfter = nil }, "SleepOff", ""},
		"an annotation":   {func(b *bench) { b.annotate(v1alpha1.AnnotationAwakeUntil, " 2030-01-31t18:00:00z") }, "KeptAwake", ""},
		"one of the past": {func(b *bench) { b.annotate(v1alpha1.AnnotationAwakeUntil, "2000-01-31T18:00:00Z") }, "", ""},
		"a wrong one":     {func(b *bench) { b.annotate(v1alpha1.AnnotationAwakeUntil, "tomorrow") }, "BadAnnotation", ""},
		"verify":          {func(b *bench) { b.annotate(v1alpha1.AnnotationVerify, "1") }, "Comparison", ""},
		"repair":          {func(b *bench) { b.s.Volume.Status.Repair = &v1alpha1.VolumeRepair{Request: "1"} }, "Repair", ""},
		"rollback":        {func(b *bench) { b.s.Volume.Status.Rollback = &v1alpha1.VolumeRollback{Snapshot: "s"} }, "Rollback", ""},
		"growth": {func(b *bench) {
			b.s.Volume.Status.Size, b.s.Volume.Spec.Size = new(b.s.Volume.Spec.Size), resource.MustParse("2Gi")
		}, "Growth", ""},
		"a taken snapshot":    {takenSnapshot(func(*v1alpha1.Snapshot) {}), "", ""},
		"a new snapshot":      {takenSnapshot(func(x *v1alpha1.Snapshot) { x.Status = v1alpha1.SnapshotStatus{} }), "Snapshot", ""},
		"a deleted snapshot":  {takenSnapshot(func(x *v1alpha1.Snapshot) { x.Status.Releasing = true }), "Snapshot", "Drop"},
		"a compared snapshot": {takenSnapshot(func(x *v1alpha1.Snapshot) { x.Annotations = map[string]string{v1alpha1.AnnotationCompare: "3"} }), "Snapshot", ""},
		"an upload":           {takenSnapshot(func(x *v1alpha1.Snapshot) { x.Annotations = map[string]string{v1alpha1.AnnotationUploading: "true"} }), "Backup", ""},
		"it is described":     {func(b *bench) { b.s.Volume.Status.Described = "no claim" }, "", ""},
		"another claim":       {func(b *bench) { b.s.Volume.Status.Described = "claim shop/data" }, "Description", "Describe"},
		"a clone":             {func(b *bench) { b.s.neighbors.awakeCopies = []string{"pvc-2"} }, "CloneReads", ""},
		"fewer replicas":      {func(b *bench) { b.s.Volume.Spec.Replicas = 2 }, "ReplicaLeaves", "Repair"},
		"more, with room":     {func(b *bench) { b.grow("node3"); b.s.Volume.Spec.Replicas = 4 }, "Rebuild", "Repair"},
		"more, without room":  {func(b *bench) { b.s.Volume.Spec.Replicas = 4 }, "", ""},
		"another level":       {func(b *bench) { b.s.Volume.Status.Level, b.s.Volume.Spec.Consistency = "quorum", "all" }, "LevelChanges", "Repair"},
		"a node reboots":      {func(b *bench) { b.s.Nodes[0] = testNode("node0", corev1.ConditionUnknown) }, "", ""},
		"the same, minVoters": {func(b *bench) {
			b.s.Nodes[0], b.s.Volume.Spec.MinVoters = testNode("node0", corev1.ConditionUnknown), new(int32(1))
		}, "ReplicaOffline", "Repair"},
		"a node is removed": {func(b *bench) { b.grow("node3"); b.s.Nodes = b.s.Nodes[1:] }, "ReplicaLeaves", "Repair"},
		"an evacuation":     {func(b *bench) { b.grow("node3"); b.annotate(v1alpha1.AnnotationReplace, "r1") }, "ReplicaLeaves", "Repair"},
		"an extent is lost": {func(b *bench) {
			b.s.Pools[0].Status.Nodes[1].Search = &v1alpha1.ExtentSearch{Missing: []string{"pvc-1-r1"}}
		}, "ReplicaOffline", "Repair"},
		"a restored status": {func(b *bench) { after(time.Hour)(b); b.s.Volume.CreationTimestamp.Time = b.s.Now }, "Restored", "Repair"},
		"a week":            {after(8 * day), "Comparison", "Compare"},
		"a month":           {after(31 * day), "Scrub", "Scrub"},
	} {
		t.Run(name, func(t *testing.T) {
			b := sleepingBench(t, nil)
			c.change(b)
			for i := 0; i < 5 && b.s.Volume.Status.Asleep(); i++ {
				b.pass()
			}
			if c.reason == "" {
				b.wantPhase(v1alpha1.PhaseAsleep, "")
				return
			}
			b.wantPhase(v1alpha1.PhaseWaking, c.reason)
			if b.settle(); b.s.Volume.Status.Sleep.Task != c.task || len(b.s.Deployments) < 4 || b.s.Budget == nil {
				t.Errorf("task %q, Deployments %v", b.s.Volume.Status.Sleep.Task, b.deploymentNames())
			}
			b.condition(v1alpha1.ConditionServing, reasonWaking)
		})
	}
}

func TestWhatKeepsAwake(t *testing.T) {
	isFalse := func(typ string) func(*bench) {
		return func(b *bench) {
			meta.SetStatusCondition(&b.s.Volume.Status.Conditions, metav1.Condition{Type: typ, Status: metav1.ConditionFalse, Reason: "X"})
		}
	}
	for name, c := range map[string]struct {
		change func(*bench)
		reason string
	}{
		"recent use":           {after(-90 * time.Second), "RecentUse"},
		"a use no one saw":     {func(b *bench) { b.s.Volume.Generation += 2 }, "RecentUse"},
		"a host is not cut":    {func(b *bench) { b.s.Volume.Status.Target.Attachment = "a" }, "InUse"},
		"initiators":           {func(b *bench) { b.s.Volume.Spec.Initiators = []string{"iqn.a"} }, "InUse"},
		"damage":               {isFalse(v1alpha1.ConditionIntact), "NotHealthy"},
		"an update":            {isFalse(v1alpha1.ConditionUpdated), "NotHealthy"},
		"a replica is behind":  {func(b *bench) { b.s.Volume.Status.Replicas[1].State = v1alpha1.ReplicaCatchingUp }, "NotHealthy"},
		"a node has just gone": {func(b *bench) { b.s.Nodes[2] = testNode("node2", corev1.ConditionUnknown) }, "NotHealthy"},
		"a cordon":             {func(b *bench) { b.cordon("node2", 0) }, "NotHealthy"},
		"no target":            {func(b *bench) { b.s.Pods = b.s.Pods[:3] }, "NotHealthy"},
		"consistency one":      {func(b *bench) { b.s.Volume.Spec.Consistency = "one" }, "Consistency"},
	} {
		t.Run(name, func(t *testing.T) {
			b := idleBench(t, nil)
			c.change(b)
			b.pass()
			b.wantPhase(v1alpha1.PhaseAwake, c.reason)
		})
	}
}

func TestVolumeOfEarlierReleaseStaysAwake(t *testing.T) {
	b := idleBench(t, func(b *bench) { b.s.Volume.Spec.SleepAfter = nil })
	if b.settleStops(); b.s.Volume.Status.Sleep != nil || len(b.s.Deployments) != 4 {
		t.Errorf("%+v, %v", b.s.Volume.Status.Sleep, b.deploymentNames())
	}
}

func TestSleepingVolumeReportsLostNode(t *testing.T) {
	b := sleepingBench(t, nil)
	for _, c := range []struct {
		ready          corev1.ConditionStatus
		reason, inSync string
	}{{corev1.ConditionUnknown, "ReplicaOffline", "2/3"}, {corev1.ConditionTrue, "AllInSync", "3/3"}} {
		b.s.Nodes[1] = testNode("node1", c.ready)
		b.settle()
		b.condition(v1alpha1.ConditionHealthy, c.reason)
		if st := b.s.Volume.Status; st.InSync != c.inSync || st.Voting != c.inSync || !st.Asleep() {
			t.Errorf("%s in sync, %s vote, %+v", st.InSync, st.Voting, st.Sleep)
		}
	}
}

func TestSleepingVolumeHoldsDrains(t *testing.T) {
	b := sleepingBench(t, nil)
	if b.cordon("node2", 0); !b.guarded("node2") {
		t.Fatal("a drain may end before the volume has recorded it")
	}
	if b.settle(); b.guarded("node2") {
		t.Fatal("a spare copy holds a drain")
	}
	b.wantPhase(v1alpha1.PhaseAsleep, "")

	b.cordon("node0", 0)
	b.pass()
	b.wantPhase(v1alpha1.PhaseWaking, "Drain")
	if b.settle(); !b.guarded("node0") {
		t.Fatal("a needed copy does not hold the drain")
	}
	b.pod("rep-r0", "", v1alpha1.RoleReplica, "r0")
	b.pod("rep-r2", "", v1alpha1.RoleReplica, "r2")
	meta.FindStatusCondition(b.s.Volume.Status.Conditions, v1alpha1.ConditionServing).LastTransitionTime.Time = b.s.Now
	if b.settle(); len(b.s.Pods[0].Spec.Tolerations) == 0 || len(b.s.Pods[1].Spec.Tolerations) > 0 {
		t.Errorf("only the replica whose drain has not ended may start: %+v", b.s.Pods)
	}
}

func TestTasksTakeTurns(t *testing.T) {
	for _, c := range []struct {
		others int
		ago    time.Duration
		node   string
		repair bool
		wakes  bool
	}{
		{checksPerNode - 1, 0, "node1", false, true},
		{checksPerNode, 0, "node1", false, false},
		{checksPerNode, 0, "node9", false, true},
		{checksPerNode, maxTurn, "node1", false, true},
		{checksPerNode, 0, "node1", true, true},
		{repairsPerNode, 0, "node1", true, false},
	} {
		b := sleepingBench(t, nil)
		if after(8 * 24 * time.Hour)(b); c.repair {
			b.s.Volume.Spec.Replicas = 2
		}
		for i := range c.others {
			b.s.neighbors.tasks = append(b.s.neighbors.tasks, &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("other", i)}, Status: v1alpha1.VolumeStatus{
				Replicas: []v1alpha1.VolumeReplica{{Node: c.node}}, Sleep: &v1alpha1.VolumeSleep{Task: v1alpha1.TaskScrub, Since: metav1.NewTime(b.s.Now.Add(-c.ago))}}})
		}
		if plan, _ := b.pass(); b.s.Volume.Status.Asleep() == c.wakes || plan.Turn != c.wakes || !c.wakes && (plan.Again == 0 || plan.Again > recheckCheckTurn) {
			t.Errorf("%+v: %+v, again after %v", c, b.s.Volume.Status.Sleep, plan.Again)
		}
		b.attach("node0")
		if b.pass(); b.s.Volume.Status.Asleep() {
			t.Errorf("%+v: an attachment waits for a turn", c)
		}
	}
}

// fill leaves a node no pod slot.
func (b *bench) fill(node int) {
	n := &b.s.Nodes[node]
	n.Status.Allocatable = corev1.ResourceList{corev1.ResourcePods: resource.MustParse("10")}
	b.s.Room.Loads = map[string]placement.Requests{n.Name: {Pods: 10}}
}

func TestCheckWaitsForRoom(t *testing.T) {
	b := sleepingBench(t, nil)
	b.fill(1)
	after(compareEvery + time.Hour)(b)
	plan, _ := b.pass()
	if s := b.s.Volume.Status.Sleep; s.Phase != v1alpha1.PhaseAsleep || !strings.Contains(s.Message, "node1 is short of pod slots") || !slices.Contains(plan.roomOn, "node1") {
		t.Fatalf("%+v, with the room on %v", s, plan.roomOn)
	}
	after(maxRoomDelay)(b)
	if b.pass(); b.s.Volume.Status.Asleep() {
		t.Errorf("a week later: %+v", b.s.Volume.Status.Sleep)
	}
}
