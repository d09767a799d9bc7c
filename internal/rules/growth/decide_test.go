package growth

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/attachments"
	"github.com/cask-storage/cask/internal/rules/placement"
)

const gib = 1 << 30

func storage(bytes int64) corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceStorage: *resource.NewQuantity(bytes, resource.BinarySI)}
}

func newVolume(size int64) *v1alpha1.Volume {
	return &v1alpha1.Volume{
		Spec: v1alpha1.VolumeSpec{Size: storage(size)[corev1.ResourceStorage]},
		Status: v1alpha1.VolumeStatus{Voters: []string{"r0", "r1"}, Replicas: []v1alpha1.VolumeReplica{
			{ID: "r0", Node: "n0", Pool: "p", State: v1alpha1.ReplicaInSync}, {ID: "r1", Node: "n1", Pool: "p", State: v1alpha1.ReplicaInSync}}},
	}
}

// newState is a claim at its threshold that may grow to 100Gi.
func newState(size int64) State {
	s := State{Volume: newVolume(size), Class: &storagev1.StorageClass{AllowVolumeExpansion: new(true)}, Fullness: attachments.Fullness{Size: size, BytesPercent: 80},
		Claim: &corev1.PersistentVolumeClaim{
			ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{}},
			Spec: corev1.PersistentVolumeClaimSpec{AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
				Resources: corev1.VolumeResourceRequirements{Requests: storage(size)}},
			Status: corev1.PersistentVolumeClaimStatus{Phase: corev1.ClaimBound, Capacity: storage(size)},
		}}
	s.Volume.Spec.GrowTo = "100Gi"
	return s
}

func TestDecide(t *testing.T) {
	annotate := func(name, value string) func(*State) { return func(s *State) { s.Claim.Annotations[name] = value } }
	block := func(s *State) { s.Claim.Spec.VolumeMode = new(corev1.PersistentVolumeBlock) }
	ask := func(s *State) { s.Claim.Spec.Resources.Requests = storage(11 * gib) }
	fail := func(s *State) {
		s.Claim.Status.Conditions = []corev1.PersistentVolumeClaimCondition{{Type: corev1.PersistentVolumeClaimNodeResizeError, Status: corev1.ConditionTrue}}
	}
	for name, c := range map[string]struct {
		change  func(*State)
		reason  string // empty: no condition
		request int64
	}{
		"at the threshold":      {func(*State) {}, "Expanding", 12 * gib},
		"below it":              {func(s *State) { s.Fullness.BytesPercent = 79 }, "BelowThreshold", 0},
		"no report":             {func(s *State) { s.Fullness = attachments.Fullness{} }, "BelowThreshold", 0},
		"inodes":                {func(s *State) { s.Fullness.BytesPercent, s.Fullness.InodesPercent = 1, 80 }, "Expanding", 12 * gib},
		"no settings":           {func(s *State) { s.Volume.Spec.GrowTo = "" }, "", 0},
		"turned off":            {annotate(v1alpha1.AnnotationGrowTo, "off"), "", 0},
		"bad annotation":        {annotate(v1alpha1.AnnotationGrowBy, "5"), "InvalidGrowth", 0},
		"a step in bytes":       {annotate(v1alpha1.AnnotationGrowBy, "1G"), "Expanding", 10*gib + 954*mib},
		"a step is rounded":     {annotate(v1alpha1.AnnotationGrowBy, "1%"), "Expanding", 10*gib + 103*mib},
		"a tiny step":           {annotate(v1alpha1.AnnotationGrowBy, "1Mi"), "Expanding", 10*gib + 32*mib},
		"the last step":         {annotate(v1alpha1.AnnotationGrowTo, "11G"), "Expanding", 10490 * mib},
		"at the limit":          {annotate(v1alpha1.AnnotationGrowTo, "10Gi"), "LimitReached", 0},
		"above the limit":       {annotate(v1alpha1.AnnotationGrowTo, "1Gi"), "LimitReached", 0},
		"block, by its class":   {block, "", 0},
		"block, annotated":      {func(s *State) { block(s); annotate(v1alpha1.AnnotationGrowTo, "1Ti")(s) }, "NoFileSystem", 0},
		"read-only volume":      {func(s *State) { s.Volume.Spec.ReadOnly = true }, "", 0},
		"read-only claim":       {func(s *State) { s.Claim.Spec.AccessModes[0] = corev1.ReadOnlyMany }, "", 0},
		"deleted claim":         {func(s *State) { s.Claim.DeletionTimestamp = &metav1.Time{} }, "", 0},
		"no class":              {func(s *State) { s.Class = nil }, "NotExpandable", 0},
		"said before it fills":  {func(s *State) { s.Class.AllowVolumeExpansion, s.Fullness.BytesPercent = nil, 0 }, "NotExpandable", 0},
		"in progress":           {ask, "Expanding", 0},
		"failed":                {func(s *State) { ask(s); fail(s) }, "ExpansionFailed", 0},
		"an old error":          {fail, "Expanding", 12 * gib},
		"asked for less":        {func(s *State) { s.Claim.Spec.Resources.Requests = storage(gib) }, "Expanding", 12 * gib},
		"an old report":         {func(s *State) { s.Fullness.Size -= minStep }, "Expanding", 0},
		"a last group left out": {func(s *State) { s.Fullness.Size -= 15 * mib }, "Expanding", 12 * gib},
		"an impossible report":  {func(s *State) { s.Fullness.Size = 1 << 50 }, "Expanding", 0},
	} {
		s := newState(10 * gib)
		c.change(&s)
		if d := Decide(s); reasonOf(d.Condition) != c.reason || d.Request != c.request {
			t.Errorf("%s: %+v and a request of %d, want %q and %d", name, d.Condition, d.Request, c.reason, c.request)
		}
	}
}

func reasonOf(c *metav1.Condition) string {
	if c == nil {
		return ""
	}
	return c.Reason
}

func TestCheckRoom(t *testing.T) {
	need := placement.Extent(12*gib) - placement.Extent(10*gib)
	type world struct {
		replica *v1alpha1.VolumeReplica // r1
		node    *v1alpha1.PoolNode      // its node, which has just enough space
		others  []Expansion
	}
	for name, c := range map[string]struct {
		change func(*world)
		reason string
	}{
		"just enough":       {func(*world) {}, ""},
		"a byte too little": {func(w *world) { w.node.Available.Set(need - 1) }, "PoolFull"},
		"pool not ready":    {func(w *world) { w.node.Ready = false }, "ReplicaUnavailable"},
		"no such pool":      {func(w *world) { w.replica.Pool = "q" }, "ReplicaUnavailable"},
		"offline":           {func(w *world) { w.replica.State = v1alpha1.ReplicaOffline }, "ReplicaUnavailable"},
		"rebuilding":        {func(w *world) { w.replica.State = v1alpha1.ReplicaRebuilding }, ""},
		"has left":          {func(w *world) { *w.replica = v1alpha1.VolumeReplica{ID: "r9", Leaving: "Replaced"} }, ""},
		"its disk is full": {func(w *world) {
			w.replica.Disk, w.node.Disks = "d", &[]v1alpha1.PoolDisk{{ID: "d", State: v1alpha1.DiskReady}}
		}, "PoolFull"},
		"a neighbour was first":    {func(w *world) { w.others = []Expansion{{newVolume(gib), 2 * gib}} }, "PoolFull"},
		"a neighbour has grown":    {func(w *world) { w.others = []Expansion{{newVolume(2 * gib), 2 * gib}} }, ""},
		"a neighbour asks for all": {func(w *world) { w.others = []Expansion{{newVolume(gib), 1<<63 - 1}} }, ""},
		"elsewhere": {func(w *world) {
			w.others = []Expansion{{newVolume(gib), 2 * gib}}
			w.others[0].Volume.Status.Replicas[1].Node = "n2"
		}, ""},
	} {
		v, pool := newVolume(10*gib), v1alpha1.StoragePool{ObjectMeta: metav1.ObjectMeta{Name: "p"}}
		pool.Status.Nodes = []v1alpha1.PoolNode{{Name: "n0", Ready: true, Available: resource.MustParse("1Ti")}, {Name: "n1", Ready: true, Available: storage(need)[corev1.ResourceStorage]}}
		w := &world{replica: &v.Status.Replicas[1], node: &pool.Status.Nodes[1]}
		c.change(w)
		got := CheckRoom(Expansion{v, 12 * gib}, []v1alpha1.StoragePool{pool}, w.others)
		if reasonOf(got) != c.reason || got != nil && !strings.Contains(got.Message, "node n1") {
			t.Errorf("%s: %+v, want %q", name, got, c.reason)
		}
	}
}
