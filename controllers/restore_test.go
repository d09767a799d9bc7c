package controllers_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/authority/kube"
	"github.com/cask-storage/cask/controllers/internal/apitest"
	"github.com/cask-storage/cask/controllers/poolnode"
	"github.com/cask-storage/cask/pkg/ioc"
)

// pooledWorld is a world with the real IO containers of two nodes.
type pooledWorld struct {
	*world
	dirs  map[string]string
	gates map[string]*ioc.Gate
	stops map[string]func()
}

func newPooledWorld(t *testing.T) *pooledWorld {
	w := &pooledWorld{newWorld(t), map[string]string{}, map[string]*ioc.Gate{}, map[string]func(){}}
	w.must(w.c.Create(t.Context(), &v1alpha1.StoragePool{ObjectMeta: metav1.ObjectMeta{Name: "p"}, Spec: v1alpha1.StoragePoolSpec{Directory: "/d"}}))
	for _, n := range []string{"n1", "n2"} {
		w.node(n, true)
		w.dirs[n] = t.TempDir()
		w.startIOC(n)
	}
	t.Cleanup(func() {
		for _, stop := range w.stops {
			stop()
		}
	})
	return w
}

func (w *pooledWorld) run(name string, f func(*pooledWorld)) {
	w.Run(name, func(t *testing.T) { f(&pooledWorld{&world{t, w.cfg, w.c}, w.dirs, w.gates, w.stops}) })
}

func (w *pooledWorld) startIOC(node string) {
	w.runIOC(node)
	w.eventually("IO container", func() string {
		_, err := w.gates[node].Status(w.Context())
		return errText(err)
	})
}

// runIOC does not wait until the directory is open.
func (w *pooledWorld) runIOC(node string) {
	o := poolnode.Options("p")
	o.Controller.SkipNameValidation = new(true)
	mgr, err := ctrl.NewManager(apitest.InPod(as(w.cfg, "cask-ioc"), "ioc-p-"+node, node), o)
	w.must(err)
	gate := new(ioc.Gate)
	agent, err := poolnode.Setup(mgr, ioc.FileConfig{Dir: w.dirs[node], Pool: "p", Node: node}, gate)
	w.must(err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- mgr.Start(ctx) }() // ends with cancel
	w.gates[node] = gate
	w.stops[node] = func() {
		cancel()
		_ = errors.Join(<-ended, agent.Close()) // the test that started it may have ended
		delete(w.stops, node)
	}
}

func (w *pooledWorld) createExtent(node, name string) {
	_, err := w.gates[node].Create(w.Context(), name, 1<<20)
	w.must(err)
}

// backupOf is a used Volume as release 0.2.0 leaves it in a backup without status.
func backupOf(name string, replicas int32) *v1alpha1.Volume {
	return &v1alpha1.Volume{
		ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{v1alpha1.AnnotationUnused: "a1"}},
		Spec: v1alpha1.VolumeSpec{Size: resource.MustParse("1Mi"), Replicas: replicas, Claim: "default/lost",
			Attachment: &v1alpha1.VolumeAttachment{Node: "n1", ID: "a1"}},
	}
}

// provision creates a claim, and its Volume as the CSI controller does.
func (w *pooledWorld) provision(name string) (*corev1.PersistentVolumeClaim, string) {
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name}, Spec: corev1.PersistentVolumeClaimSpec{
		AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
		Resources:   corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Mi")}},
	}}
	w.must(w.c.Create(w.Context(), claim))
	v := requestedVolume("pvc-"+string(claim.UID), name, time.Now())
	w.must(w.c.Create(w.Context(), v))
	return claim, v.Name
}

func requestedVolume(name, claim string, at time.Time) *v1alpha1.Volume {
	return &v1alpha1.Volume{
		ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{
			v1alpha1.AnnotationUnused: v1alpha1.UnusedYet, v1alpha1.AnnotationRequested: at.UTC().Format(time.RFC3339)}},
		Spec: v1alpha1.VolumeSpec{Size: resource.MustParse("1Mi"), Replicas: 1, Claim: "default/" + claim},
	}
}

// change edits the newest version of an object.
func (w *pooledWorld) change(o client.Object, edit func()) {
	w.Helper()
	w.must(retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		w.must(w.c.Get(w.Context(), client.ObjectKeyFromObject(o), o))
		edit()
		return w.c.Update(w.Context(), o)
	}))
}

// awaitMessage waits until a volume without replicas says these words, and returns the message.
func (w *pooledWorld) awaitMessage(volume, words string) (message string) {
	w.Helper()
	w.eventually("message", func() string {
		v := w.get(volume)
		if len(v.Status.Replicas) > 0 {
			w.Fatalf("volume %s got the replicas %+v", volume, v.Status.Replicas)
		}
		c := meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionPlaced)
		if c == nil || !strings.Contains(c.Message, words) {
			return sprint(c)
		}
		message = c.Message
		return ""
	})
	return message
}

// obey carries out the kubectl annotate at the end of a message.
func (w *pooledWorld) obey(volume, message string) {
	key, value, _ := strings.Cut(message[strings.LastIndexByte(message, ' ')+1:], "=")
	v := w.get(volume)
	w.change(v, func() { metav1.SetMetaDataAnnotation(&v.ObjectMeta, key, value) })
}

func (w *pooledWorld) awaitReplicas(volume string, want ...string) *v1alpha1.Volume {
	w.Helper()
	w.condition(volume, v1alpha1.ConditionPlaced, "Placed")
	v := w.get(volume)
	var have []string
	for _, r := range v.Status.Replicas {
		have = append(have, r.ID+"@"+r.Node)
	}
	if len(want) > 0 && !slices.Equal(have, want) {
		w.Fatalf("replicas %v, want %v", have, want)
	}
	return v
}

// TestRestoredObjects restores Volumes without status over the extents of real pool directories.
func TestRestoredObjects(t *testing.T) {
	w := newPooledWorld(t)
	w.run("a replica that has moved is adopted", (*pooledWorld).adoptMoved)
	w.run("a silent node stops old volumes only", (*pooledWorld).awaitSilentNode)
	w.run("no extent", (*pooledWorld).awaitMissingData)
	w.run("a clone without its snapshot", (*pooledWorld).adoptClone)
	w.run("abandoned volumes", (*pooledWorld).removeAbandoned)
	w.run("edited objects", (*pooledWorld).repairObjects)
}

func (w *pooledWorld) adoptMoved() {
	w.createExtent("n2", "pvc-moved-r1")
	w.must(w.c.Create(w.Context(), backupOf("pvc-moved", 1)))
	v := w.awaitReplicas("pvc-moved", "r1@n2")
	if st := v.Status; !st.Initialized || st.Epoch < 1<<30 || st.Level != "one" || st.NextReplica != 2 {
		w.Errorf("record %+v", st)
	}
	if v.Spec.Attachment != nil || v.Annotations[v1alpha1.AnnotationUnused] != "" {
		w.Errorf("attachment %v, annotations %v", v.Spec.Attachment, v.Annotations)
	}
	w.checkRecord(v.Name)
	w.eventually("the node reports an empty search", func() string {
		var p v1alpha1.StoragePool
		w.must(w.c.Get(w.Context(), client.ObjectKey{Name: "p"}, &p))
		if slices.ContainsFunc(p.Status.Nodes, func(n v1alpha1.PoolNode) bool { return n.Search == nil || len(n.Search.Unlisted) > 0 }) {
			return sprint(p.Status.Nodes)
		}
		return ""
	})

	w.createExtent("n1", "pvc-moved-r1") // of an earlier volume of this name
	w.createExtent("n1", "pvc-moved-r4")
	w.must(w.c.Create(w.Context(), backupOf("pvc-wakes-nodes", 1)))
	w.eventually("report", func() string {
		v := w.get("pvc-moved")
		c := meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionExtentsListed)
		if c == nil || !strings.Contains(c.Message, "r1@n1/p") || v.Status.NextReplica != 5 {
			return sprint(v.Status)
		}
		return ""
	})
}

func (w *pooledWorld) awaitSilentNode() {
	w.createExtent("n1", "pvc-stale-r0")
	w.createExtent("n2", "pvc-stale-r1")
	w.stops["n2"]()
	w.must(w.c.Create(w.Context(), backupOf("pvc-stale", 1)))
	w.must(w.c.Create(w.Context(), &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "by-hand"}, Spec: v1alpha1.VolumeSpec{Size: resource.MustParse("1Mi"), Replicas: 1}}))
	w.awaitMessage("pvc-stale", "by node n2 in pool p; see kubectl cask pools. Found: r0@n1/p")
	w.awaitMessage("by-hand", "by node n2 in pool p")
	_, fresh := w.provision("fresh")
	w.awaitReplicas(fresh)

	w.startIOC("n2")
	w.awaitReplicas("by-hand")
	w.obey("pvc-stale", w.awaitMessage("pvc-stale", "exactly one intact extent"))
	if v := w.awaitReplicas("pvc-stale", "r0@n1", "r1@n2"); !slices.Equal(v.Status.Voters, []string{"r0", "r1"}) {
		w.Errorf("voters %v", v.Status.Voters)
	}
	w.eventually("the choice is removed", func() string { return w.get("pvc-stale").Annotations[v1alpha1.AnnotationAdopt] })
}

func (w *pooledWorld) awaitMissingData() {
	early := requestedVolume("pvc-early", "lost", time.Now().Add(-time.Hour)) // saved before its first use
	early.Annotations[v1alpha1.AnnotationAdopt] = "00000000:none"
	w.must(w.c.Create(w.Context(), early))
	w.obey("pvc-early", w.awaitMessage("pvc-early", "bring back their nodes"))
	if v := w.awaitReplicas("pvc-early"); v.Status.Initialized || v.Status.Provisioning != "" {
		w.Errorf("status %+v", v.Status)
	}
}

func (w *pooledWorld) adoptClone() {
	w.createExtent("n1", "pvc-clone-r0")
	v := backupOf("pvc-clone", 1)
	v.Spec.Source = &v1alpha1.VolumeSource{Snapshot: "deleted", Size: v.Spec.Size}
	w.must(w.c.Create(w.Context(), v))
	w.awaitReplicas("pvc-clone", "r0@n1")
	w.condition("pvc-clone", v1alpha1.ConditionRestored, "SourceUnknown")
	w.checkRecord(v.Name)
}

// checkRecord checks that a target accepts the record and the settings of a volume.
func (w *pooledWorld) checkRecord(name string) {
	w.Helper()
	v, err := kube.New(kube.Options{Config: as(w.cfg, "cask-target"), Volume: name, Pod: "pod", Node: "n1"})
	w.must(err)
	record, err := v.Load(w.Context())
	w.must(err)
	w.must(record.Check())
	_, _, err = v.Settings()
	w.must(err)
}

func (w *pooledWorld) deleteClaim(claim *corev1.PersistentVolumeClaim) {
	w.change(claim, func() { claim.Finalizers = nil })
	w.must(w.c.Delete(w.Context(), claim))
}

func (w *pooledWorld) awaitRemoval(name string) {
	w.Helper()
	w.eventually("removal of "+name, func() string {
		var v v1alpha1.Volume
		if err := w.c.Get(w.Context(), client.ObjectKey{Name: name}, &v); !apierrors.IsNotFound(err) {
			return sprint(v.Status)
		}
		return ""
	})
}

// removeAbandoned covers a claim that is gone before the operator sees its Volume. Later
// deletions take longer, and are in TestAbandonedVolume of package volume.
func (w *pooledWorld) removeAbandoned() {
	w.must(w.c.Create(w.Context(), requestedVolume("pvc-cancelled", "cancelled", time.Now())))
	w.awaitRemoval("pvc-cancelled")

	claim, name := w.provision("kept")
	if v := w.awaitReplicas(name); v.Status.Provisioning != string(v.UID) {
		w.Fatalf("status %+v", v.Status)
	}
	w.must(w.c.Create(w.Context(), &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "archive"}, Spec: corev1.PersistentVolumeSpec{
		PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimRetain, Capacity: claim.Spec.Resources.Requests, AccessModes: claim.Spec.AccessModes,
		PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: v1alpha1.DriverName, VolumeHandle: name}},
	}}))
	w.deleteClaim(claim)
	w.eventually("the volume counts as bound", func() string { return w.get(name).Status.Provisioning })
	if w.get(name).DeletionTimestamp != nil {
		w.Error("a retained volume was deleted")
	}
}
