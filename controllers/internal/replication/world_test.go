package replication

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/backup/orders"
)

// The world has the real decision, and models of all that obeys it. The models move data only by
// differences, as the real parts do, so a wrong base gives wrong content. TestWholePath has the real parts.

// content has the number of the last write to each block.
type content [3]int

type storedPoint struct {
	orders.Point
	content    map[string]content // by claim
	unreadable bool
}

type modelBucket struct {
	owner     string
	released  bool
	points    []*storedPoint
	handovers []orders.Handover
	manifests int64
}

func (b *modelBucket) find(id string) *storedPoint {
	if i := slices.IndexFunc(b.points, func(p *storedPoint) bool { return p.ID == id }); i >= 0 {
		return b.points[i]
	}
	return nil
}

func (b *modelBucket) head() *orders.Head {
	h := &orders.Head{Owner: b.owner, Released: b.released, Handovers: slices.Clone(b.handovers)}
	if len(b.points) > 0 {
		h.Point = b.points[len(b.points)-1].Point
	}
	return h
}

type world struct {
	t       *testing.T
	now     time.Time
	counter int
	bucket  modelBucket
	ever    map[string]*storedPoint // by ID, also those that are lost
	sites   [2]*site
	trace   []string
}

type modelVolume struct {
	*v1alpha1.Volume
	content   content
	seq       int64
	snapshots map[int64]content
	unsaved   bool // a host has written, and no pull has overwritten that
}

type site struct {
	*world
	name        string
	replication *v1alpha1.Replication
	pvcs        map[string]*corev1.PersistentVolumeClaim
	volumes     map[string]*modelVolume // by claim
	snapshots   []*v1alpha1.Snapshot
	recorded    []storagev1.VolumeAttachment
	kept        map[string]keepRequest
	saved       map[string]content // of the VolumeSnapshots that are ready
	order       orders.Order
	report      orders.Report
	cutOff      bool // from the store
	asked       bool // a person has asked for a promotion that may still take the series
	writes      int  // to the API server
}

const mib = 1 << 20

var nodeResizePending = map[corev1.ResourceName]corev1.ClaimResourceStatus{corev1.ResourceStorage: corev1.PersistentVolumeClaimNodeResizePending}

func newWorld(t *testing.T) *world {
	w := &world{t: t, now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), ever: map[string]*storedPoint{}}
	for i, role := range []string{v1alpha1.RolePrimary, v1alpha1.RoleStandby} {
		s := &site{world: w, name: string(rune('a' + i)), pvcs: map[string]*corev1.PersistentVolumeClaim{}, volumes: map[string]*modelVolume{},
			kept: map[string]keepRequest{}, saved: map[string]content{}}
		s.createReplication(role)
		s.restartMover()
		w.sites[i] = s
	}
	w.sites[0].addClaim("data")
	w.sites[0].addClaim("wal")
	return w
}

func (w *world) next() int { w.counter++; return w.counter }

func (w *world) log(format string, args ...any) {
	w.trace = append(w.trace, w.now.Format("15:04:05 ")+fmt.Sprintf(format, args...))
}

func (w *world) fail(format string, args ...any) {
	w.t.Helper()
	for _, line := range w.trace[max(0, len(w.trace)-60):] {
		w.t.Log(line)
	}
	for _, s := range w.sites {
		text, _ := json.Marshal(s.replication.Status)
		w.t.Logf("site %s: %s", s.name, text)
	}
	w.t.Fatalf(format, args...)
}

func (s *site) status() *v1alpha1.ReplicationStatus { return &s.replication.Status }

func (s *site) reason() string {
	return meta.FindStatusCondition(s.status().Conditions, v1alpha1.ConditionReady).Reason
}

func (s *site) claimNames() []string { return slices.Sorted(maps.Keys(s.volumes)) }

func (s *site) createReplication(role string) {
	s.replication = &v1alpha1.Replication{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db", UID: types.UID(fmt.Sprintf("%s%07d", s.name, s.next()))},
		Spec:       v1alpha1.ReplicationSpec{Role: role, Store: "s3", Keep: 3, Interval: &metav1.Duration{Duration: 10 * time.Second}},
	}
}

func (s *site) restartMover() {
	s.order, s.report = orders.Order{}, orders.Report{Reason: "MoverStarting"}
}

func (s *site) addClaim(name string) {
	s.pvcs[name] = &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name}}
	s.pvcs[name].Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: *resource.NewQuantity(mib, resource.BinarySI)}
	s.provision()
}

// provision binds and expands claims. Like external-resizer, it begins no expansion before a node has finished the last one.
func (s *site) provision() {
	for _, name := range slices.Sorted(maps.Keys(s.pvcs)) {
		if s.volumes[name] == nil {
			id := "pvc-" + strconv.Itoa(s.next())
			s.volumes[name] = &modelVolume{snapshots: map[int64]content{}, Volume: &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: id, UID: types.UID(id),
				Annotations: map[string]string{v1alpha1.AnnotationUnused: v1alpha1.UnusedYet}}}}
		}
		v, pvc := s.volumes[name], s.pvcs[name]
		if size := pvc.Spec.Resources.Requests.Storage(); pvc.Status.AllocatedResourceStatuses == nil && v.Spec.Size.Cmp(*size) < 0 {
			if v.Spec.Size = *size; v.Status.Size != nil {
				pvc.Status.AllocatedResourceStatuses = nodeResizePending
			}
		}
		if v.Status.Size = new(v.Spec.Size); v.Spec.Attachment != nil {
			pvc.Status.AllocatedResourceStatuses = nil
		}
	}
}

func (s *site) volumeNamed(name string) (string, *modelVolume) {
	for claim, v := range s.volumes {
		if v.Name == name {
			return claim, v
		}
	}
	return "", nil
}

func (s *site) gather() state {
	st := state{now: s.now, fresh: fmt.Sprintf("%08d", s.next()), replication: s.replication.DeepCopy(), report: s.report,
		mover: moverPlace{node: "n", host: "mover"}, kept: map[string]kept{}, attachments: s.recorded}
	for _, name := range slices.Sorted(maps.Keys(s.pvcs)) {
		c := claim{pvc: s.pvcs[name].DeepCopy(), selected: true}
		if v := s.volumes[name]; v != nil {
			c.volume = v.DeepCopy()
		}
		st.claims = append(st.claims, c)
	}
	for _, x := range s.snapshots {
		st.snapshots = append(st.snapshots, *x.DeepCopy())
	}
	for name := range s.kept {
		_, ready := s.saved[name]
		st.kept[name] = kept{ready: ready}
	}
	return st
}

// reconcile is one pass. Each step after the write of the status happens only if works says so.
func (s *site) reconcile(works func() bool) {
	todo := decide(s.gather())
	if !equality.Semantic.DeepEqual(todo.status, s.replication.Status) {
		if todo.status.Phase != s.status().Phase {
			s.log("%s: %s -> %s", s.name, s.status().Phase, todo.status.Phase)
		}
		s.replication.Status = todo.status
		s.writes++
	}
	s.writes += len(todo.volumes) + len(todo.take) + len(todo.drop) + len(todo.create) + len(todo.patch) + len(todo.keep)
	for _, e := range todo.volumes {
		if claim, v := s.volumeNamed(e.from.Name); works() && equality.Semantic.DeepEqual(v.Volume, e.from) {
			s.checkEdit(claim, e)
			v.Volume = e.to
		}
	}
	for _, x := range todo.drop {
		s.snapshots = slices.DeleteFunc(s.snapshots, func(y *v1alpha1.Snapshot) bool { return y.Name == x.Name && works() })
	}
	for _, x := range todo.take {
		if x.UID = types.UID(x.Name); works() {
			s.snapshots = append(s.snapshots, x)
		}
	}
	for _, pvc := range todo.create {
		s.pvcs[pvc.Name] = pvc
	}
	for _, e := range todo.patch {
		s.pvcs[e.to.Name] = e.to
	}
	for _, k := range todo.keep {
		s.kept[k.name] = k
	}
	if s.report.Head != nil && todo.order.Digest() != s.report.Order && works() {
		if h := s.report.Head; todo.order.Put != nil && h.Owner != "" && h.Owner != todo.order.Site {
			s.fail("site %s publishes although it does not own the series", s.name)
		}
		s.order, s.report.Order, s.report.EndedID = todo.order, todo.order.Digest(), ""
	}
}

// checkEdit fails if a promotion releases anything but all members of one point.
func (s *site) checkEdit(claim string, e volumeEdit) {
	if e.from.Withheld() != e.to.Withheld() {
		s.log("%s: %s is %q", s.name, claim, e.to.Withheld())
	}
	if e.from.Withheld() != v1alpha1.PhaseStandby || e.to.Withheld() == v1alpha1.PhaseStandby {
		return
	}
	point := s.ever[s.status().Point.ID]
	if _, member := point.content[claim]; !member {
		s.fail("site %s releases claim %s, which point %s does not have", s.name, claim, point.ID)
	}
	for name, want := range point.content {
		if v := s.volumes[name]; v != nil && !v.unsaved && v.content != want {
			s.fail("site %s promotes a mixture: claim %s has %v, and point %s has %v", s.name, name, v.content, point.ID, want)
		}
	}
}

// runTargets serves the Snapshots. A pull writes one block in each call, so that others see mixtures.
func (s *site) runTargets() {
	busy := map[string]bool{}
	for _, x := range s.snapshots {
		claim, v := s.volumeNamed(x.Spec.Volume)
		switch {
		case v == nil || busy[v.Name] || len(x.Status.Conditions) > 0:
		case x.Spec.Pull != nil:
			busy[v.Name] = true
			s.pull(claim, v, x)
		case v.Withheld() == v1alpha1.PhaseStandby:
			refuse(x, v1alpha1.PhaseStandby)
		case x.Spec.Group == nil || s.countGroup(x) == x.Spec.Group.Members:
			v.take(x) // all members in one call, so at one instant
		}
	}
	for name, k := range s.kept {
		if _, ready := s.saved[name]; !ready && s.volumes[k.claim] != nil && s.volumes[k.claim].Withheld() != v1alpha1.PhaseStandby {
			s.saved[name] = s.volumes[k.claim].content
		}
	}
}

func (s *site) countGroup(x *v1alpha1.Snapshot) (n int32) {
	for _, y := range s.snapshots {
		if y.Labels[v1alpha1.LabelGroup] == x.Labels[v1alpha1.LabelGroup] {
			n++
		}
	}
	return n
}

func refuse(x *v1alpha1.Snapshot, reason string) {
	x.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: reason, Message: reason}}
}

func (v *modelVolume) take(x *v1alpha1.Snapshot) {
	v.seq++
	v.snapshots[v.seq] = v.content
	x.Status = v1alpha1.SnapshotStatus{Seq: v.seq, Size: v.Status.Size, Difference: &v1alpha1.SnapshotDifference{},
		Conditions: []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue}}}
}

func (s *site) pull(claim string, v *modelVolume, x *v1alpha1.Snapshot) {
	if v.Withheld() != v1alpha1.PhaseStandby || v.InUse() || v.CurrentSize() < x.Spec.Pull.Bytes {
		refuse(x, "Failed")
		return
	}
	want, failure := s.fetch(claim, v, x.Spec.Pull)
	if failure == v1alpha1.ReasonPointUnreadable {
		refuse(x, failure)
	}
	if failure != "" {
		return
	}
	if v.unsaved && !s.isSaved(claim, v.content) {
		s.fail("site %s overwrites %v in claim %s, which nothing else has", s.name, v.content, claim)
	}
	v.unsaved = false
	for i := range want {
		if v.content[i] != want[i] {
			v.content[i] = want[i]
			return
		}
	}
	v.take(x)
	x.Status.PulledBytes = new(int64)
}

func (s *site) isSaved(claim string, c content) bool {
	for _, p := range s.ever {
		if p.content[claim] == c {
			return true
		}
	}
	return slices.Contains(slices.Collect(maps.Values(s.saved)), c)
}

// fetch returns what a pull leads to: its base, with the differences that the mover lists.
func (s *site) fetch(claim string, v *modelVolume, pull *v1alpha1.SnapshotPull) (want content, failure string) {
	base := slices.IndexFunc(s.snapshots, func(y *v1alpha1.Snapshot) bool { return y.StoredName() == pull.Base })
	if base >= 0 {
		want = v.snapshots[s.snapshots[base].Status.Seq]
	}
	serving := s.order.Serving
	switch {
	case pull.Address == "" && base < 0:
		return want, v1alpha1.ReasonPointUnreadable
	case pull.Address == "":
		return want, ""
	case s.cutOff || serving == nil || serving.Number != pull.Point:
		return want, "waits"
	}
	point := s.bucket.find(serving.ID)
	if point == nil || point.unreadable {
		return want, v1alpha1.ReasonPointUnreadable
	}
	served := serving.Members[slices.IndexFunc(serving.Members, func(m orders.Served) bool { return m.Volume == v.Name })]
	var before content
	if old := s.bucket.find(served.Base); base >= 0 && old != nil {
		before = old.content[claim]
	} else if base >= 0 {
		before = v.snapshots[served.BaseSeq]
	}
	return applyChanges(want, before, point.content[claim]), ""
}

func applyChanges(to, before, after content) content {
	for i := range to {
		if before[i] != after[i] {
			to[i] = after[i]
		}
	}
	return to
}

// runMover does the order, and reads the store.
func (s *site) runMover() {
	if s.cutOff {
		s.report.Head, s.report.Reason = nil, "StoreUnavailable"
		return
	}
	if failed := s.execute(s.order); failed != "" {
		s.report.EndedID, s.report.Failure = failed, "refused"
	}
	s.order.Put, s.order.Takeover = nil, nil
	s.report.Head, s.report.Reason = s.bucket.head(), ""
}

// execute has the rules of the series. It returns the ID of what has failed.
func (s *site) execute(o orders.Order) (failed string) {
	b := &s.bucket
	if t := o.Takeover; t != nil {
		if b.owner != t.From || !t.Force && !b.released {
			return t.ID
		}
		if b.owner != o.Site && !s.asked {
			s.fail("site %s takes the series, and no person has asked for that", s.name)
		}
		s.log("%s: takes over from %s", s.name, t.From)
		b.handovers = slices.DeleteFunc(slices.Clone(b.handovers), func(h orders.Handover) bool { return h.From == b.owner })
		b.handovers = append(b.handovers, orders.Handover{From: b.owner, ID: b.head().ID, Number: b.head().Number})
		b.owner, b.released = o.Site, false
	}
	put := o.Put
	if put == nil || b.find(put.Point.ID) != nil {
		return ""
	}
	if b.owner != "" && b.owner != o.Site || b.released || b.head().ID != put.After {
		return put.Point.ID
	}
	point := &storedPoint{Point: put.Point, content: map[string]content{}}
	for i, m := range put.Point.Members {
		_, v := s.volumeNamed(put.Sources[i].Volume)
		if v == nil {
			return put.Point.ID
		}
		now := v.snapshots[m.Origin.Seq]
		if base := b.find(put.Sources[i].Base); base != nil && applyChanges(base.content[m.Claim()], v.snapshots[put.Sources[i].BaseSeq], now) != now {
			s.fail("site %s publishes wrong content of claim %s: its base is not point %s", s.name, m.Claim(), base.ID)
		}
		point.content[m.Claim()] = now
	}
	b.manifests++
	point.Number, s.ever[point.ID] = b.manifests, point
	b.points = append(slices.Clone(b.points[max(0, len(b.points)+1-o.Keep):]), point)
	b.owner, b.released = o.Site, put.Release
	s.log("%s: publishes %d %v released=%v", s.name, point.Number, point.content, put.Release)
	return ""
}

// attach is a pod that gets all claims that the CSI controller gives it.
func (s *site) attach() {
	for _, v := range s.volumes {
		if v.Withheld() == "" && v.Spec.Attachment == nil {
			v.Spec.Attachment = &v1alpha1.VolumeAttachment{Node: "n", ID: "a"}
			v.Generation++
			delete(v.Annotations, v1alpha1.AnnotationUnused)
		}
	}
}

func (s *site) detach() {
	for _, v := range s.volumes {
		if v.Spec.Attachment != nil {
			v.Spec.Attachment = nil
			v.Generation++
		}
	}
}

func (s *site) write(block int) {
	for _, name := range s.claimNames() {
		if v := s.volumes[name]; v.Spec.Attachment != nil {
			v.content[block], v.unsaved = s.next(), true
		}
	}
}

// ask is kubectl cask.
func (s *site) ask(q v1alpha1.ReplicationRequest) {
	st := s.status()
	q.Token, q.Deadline = st.Token, s.now.Add(5*time.Minute)
	if st.Stored != nil {
		q.Owner = st.Stored.Owner
	}
	for _, c := range st.Claims {
		if c.Diverged {
			q.Claims = append(q.Claims, c.Name)
		}
	}
	s.log("%s: asked %+v", s.name, q)
	s.asked = s.asked || q.Action == v1alpha1.ActionPromote
	text, _ := json.Marshal(q)
	metav1.SetMetaDataAnnotation(&s.replication.ObjectMeta, v1alpha1.AnnotationRequest, string(text))
}

func always() bool { return true }

// run lets both sites work without faults.
func (w *world) run(seconds int) {
	for range seconds {
		w.now = w.now.Add(time.Second)
		for _, s := range w.sites {
			s.runMover()
			s.reconcile(always)
			s.provision()
			s.runTargets()
		}
	}
}

// expectSame fails unless the standby has what the primary has.
func (w *world) expectSame(primary, standby *site) {
	w.t.Helper()
	if primary.status().Phase != v1alpha1.PhasePrimary || standby.status().Phase != v1alpha1.PhaseStandby {
		w.fail("site %s is %s, and site %s is %s", primary.name, primary.status().Phase, standby.name, standby.status().Phase)
	}
	for name, v := range primary.volumes {
		if other := standby.volumes[name]; v.Withheld() == "" && (other == nil || other.content != v.content || other.Withheld() != v1alpha1.PhaseStandby) {
			w.fail("claim %s has %v at the primary, and at the standby %+v", name, v.content, other)
		}
	}
}
