package controllers_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/authority/kube"
	"github.com/cask-storage/cask/controllers"
	"github.com/cask-storage/cask/controllers/internal/apitest"
	"github.com/cask-storage/cask/deploy/manifests"
	"github.com/cask-storage/cask/internal/app/plugin/rescue"
	"github.com/cask-storage/cask/internal/rules/inspection"
	"github.com/cask-storage/cask/internal/rules/pv"
	"github.com/cask-storage/cask/internal/rules/recovery"
	"github.com/cask-storage/cask/pkg/history"
	"github.com/cask-storage/cask/pkg/ioc"
	"github.com/cask-storage/cask/pkg/quorum"
	"github.com/cask-storage/cask/pkg/replication"
	"github.com/cask-storage/cask/pkg/volume"
)

// promised is above the Unix time, which an adoption takes as its epoch.
const promised = 1 << 40

// rescueWorld runs kubectl cask recover against the operator and real IO containers. Nothing runs
// the pods that read extents: cmd/replica tests that with real ZFS.
type rescueWorld struct {
	*pooledWorld
	report inspection.Report // of each extent
}

// TestRecoverFromDisks loses a whole cluster. The next one has the same directories on nodes with
// other names.
func TestRecoverFromDisks(t *testing.T) {
	dirs := map[string]string{"n1": t.TempDir(), "n2": t.TempDir()}
	var report inspection.Report
	if !t.Run("the first cluster", func(t *testing.T) { report = newRescueWorld(t, dirs).useVolume() }) {
		return
	}
	w := newRescueWorld(t, map[string]string{"new1": dirs["n1"], "new2": dirs["n2"]})
	w.report = report
	w.takeDirectories()
	w.refuseTakenName()
	w.recoverInSteps()
	w.checkRecovered()
	w.giveAnotherClaim()
	w.reviveWithOneNode()
}

func newRescueWorld(t *testing.T, dirs map[string]string) *rescueWorld {
	w := &rescueWorld{pooledWorld: &pooledWorld{newWorld(t), dirs, map[string]*ioc.Gate{}, map[string]func(){}}}
	t.Cleanup(func() {
		for _, stop := range w.stops {
			stop()
		}
	})
	w.must(w.c.Create(t.Context(), &v1alpha1.StoragePool{ObjectMeta: metav1.ObjectMeta{Name: "p"}, Spec: v1alpha1.StoragePoolSpec{Directory: "/d"}}))
	for _, kind := range []string{"volumesnapshots", "volumesnapshotcontents"} {
		text, err := os.ReadFile("../deploy/crd/snapshots/snapshot.storage.k8s.io_" + kind + ".yaml")
		w.must(err)
		objects, err := manifests.Parse(text)
		w.must(errors.Join(err, client.IgnoreAlreadyExists(w.c.Create(t.Context(), objects[0]))))
	}
	for node := range dirs {
		w.node(node, true)
		w.runIOC(node)
	}
	return w
}

// useVolume binds a volume, and returns what its target has the replicas store.
func (w *rescueWorld) useVolume() inspection.Report {
	ctx := w.Context()
	v := &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "pvc-1"}, Spec: v1alpha1.VolumeSpec{Size: resource.MustParse("1Mi"), Replicas: 2, Compression: "zstd"}}
	w.must(w.c.Create(ctx, v))
	for _, r := range w.awaitReplicas(v.Name).Status.Replicas {
		w.createExtent(r.Node, v.Name+"-"+r.ID)
	}
	p, claim := pv.Binding{Namespace: "shop", Name: "data", Labels: map[string]string{"app": "db"}, Class: "fast", FileSystem: "xfs", ReclaimPolicy: "Delete"}.Objects(v)
	w.must(errors.Join(w.c.Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "shop"}}), w.c.Create(ctx, claim)))
	p.Spec.ClaimRef.UID = claim.UID
	s := &v1alpha1.Snapshot{Spec: v1alpha1.SnapshotSpec{Volume: v.Name}, ObjectMeta: metav1.ObjectMeta{Name: "daily",
		Labels: map[string]string{v1alpha1.LabelVolume: v.Name}, Annotations: map[string]string{v1alpha1.AnnotationVolumeSnapshot: "shop/monday"}}}
	w.must(errors.Join(w.c.Create(ctx, p), w.c.Create(ctx, s)))
	w.setTaken(s)

	target, err := kube.New(kube.Options{Config: apitest.InPod(as(w.cfg, "cask-target"), "pvc-1-ctrl-a", "n1"), Volume: v.Name, Pod: "pvc-1-ctrl-a", Node: "n1"})
	w.must(err)
	var described atomic.Pointer[volume.Description]
	described.Store(&volume.Description{})
	running, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() { _ = target.Run(running) })                                                      // ends with stop
	wg.Go(func() { target.Describe(running, func(d volume.Description) { described.Store(&d) }) }) // ends with stop
	awaitTag := func(want string) []byte {
		w.eventually("description", func() string {
			return unless(described.Load().Tag == want, "it is that of: "+described.Load().Tag)
		})
		return described.Load().JSON
	}
	text, err := json.Marshal(replication.Description{Version: 1, Epoch: promised, Voters: []quorum.ReplicaID{"r0", "r1"}, Level: quorum.Quorum, MinVoters: 2,
		Volume: awaitTag("claim shop/data")})
	w.must(err)
	w.change(p, func() { p.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain })
	w.eventually("the new policy", func() string {
		return unless(pv.BindingOf(w.get(v.Name)).ReclaimPolicy == corev1.PersistentVolumeReclaimRetain, "not yet")
	})
	w.deleteClaim(claim)
	awaitTag("claim shop/data, released")
	return inspection.Report{Size: 1 << 20, RecordSize: 8192, Mark: 9, Promised: promised, Described: promised, HasData: true, Description: text,
		History: history.History{{Epoch: promised, First: 1}}, Snapshots: []inspection.Snapshot{{Name: string(s.UID), Seq: 7}}}
}

func (w *rescueWorld) setTaken(s *v1alpha1.Snapshot) {
	w.must(retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		w.must(w.c.Get(w.Context(), client.ObjectKeyFromObject(s), s))
		s.Status.Epoch, s.Status.Seq = 3, 7
		s.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue, Reason: "Taken", LastTransitionTime: metav1.Now()}}
		return w.c.Status().Update(w.Context(), s)
	}))
}

var errInterrupted = errors.New("interrupted")

// recover runs the command with these answers. It is interrupted when it has created so many new
// objects; never if that is negative.
func (w *rescueWorld) recover(o recovery.Options, answers string, creations int) (string, error) {
	c, err := client.NewWithWatch(w.cfg, client.Options{Scheme: controllers.Scheme()})
	w.must(err)
	var out strings.Builder
	job := rescue.Job{System: v1alpha1.Namespace, Options: o, In: strings.NewReader(answers), Out: &out, Progress: io.Discard, Logs: w.printReports}
	job.Client = interceptor.NewClient(c, interceptor.Funcs{Create: func(ctx context.Context, c client.WithWatch, o client.Object, options ...client.CreateOption) error {
		if err := c.Create(ctx, o, options...); err != nil || len(options) > 0 {
			return err
		}
		if pod, ok := o.(*corev1.Pod); ok {
			pod.Status.Phase = corev1.PodSucceeded
			return c.Status().Update(ctx, pod)
		}
		if creations--; creations == 0 {
			return errInterrupted
		}
		return nil
	}})
	err = job.Run(w.Context())
	return out.String(), err
}

func (w *rescueWorld) printReports(_ context.Context, pod *corev1.Pod) (log []byte, err error) {
	args := pod.Spec.Containers[0].Args
	for extent := range strings.SplitSeq(strings.TrimPrefix(args[len(args)-1], "--inspect="), ",") {
		report := w.report
		report.Extent = extent
		line, _ := json.Marshal(report)
		log = append(append(log, line...), '\n')
	}
	return log, nil
}

func (w *rescueWorld) awaitOutput(words string) {
	w.Helper()
	w.eventually(words, func() string {
		out, err := w.recover(recovery.Options{}, "", -1)
		return unless(strings.Contains(out, words), out+errText(err))
	})
}

func (w *rescueWorld) takeDirectories() {
	const value = "n1=new1,n2=new2"
	w.awaitOutput("kubectl annotate --overwrite storagepool p " + v1alpha1.AnnotationRenamedNodes + "=" + value)
	p := &v1alpha1.StoragePool{ObjectMeta: metav1.ObjectMeta{Name: "p"}}
	w.change(p, func() { metav1.SetMetaDataAnnotation(&p.ObjectMeta, v1alpha1.AnnotationRenamedNodes, value) })
	w.awaitOutput("pvc-1 1Mi: Recover")
}

func (w *rescueWorld) refuseTakenName() {
	_, empty := pv.Binding{Namespace: "shop", Name: "data"}.Objects(&v1alpha1.Volume{Spec: v1alpha1.VolumeSpec{Size: resource.MustParse("1Mi")}})
	w.must(errors.Join(w.c.Create(w.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "shop"}}), w.c.Create(w.Context(), empty)))
	if out, err := w.recover(recovery.Options{}, "\ny\n", -1); !errors.Is(err, rescue.ErrIncomplete) || !strings.Contains(out, "another claim has the name") {
		w.Fatalf("without another name: %v\n%s", err, out)
	}
	if out, err := w.recover(recovery.Options{}, "no name\n Old \r\nn\n", -1); err == nil || !strings.Contains(out, "shop/old (it had shop/data)") {
		w.Fatalf("with another name: %v\n%s", err, out)
	}
	var volumes v1alpha1.VolumeList
	if w.must(w.c.List(w.Context(), &volumes)); len(volumes.Items) > 0 {
		w.Fatal("a Volume was created without a yes")
	}
	w.deleteClaim(empty)
}

// recoverInSteps interrupts the command after each object.
func (w *rescueWorld) recoverInSteps() {
	const objects = 6 // Volume, Snapshot, VolumeSnapshot, its content, PersistentVolume, claim
	for range objects {
		if out, err := w.recover(recovery.Options{}, "yes\n", 1); !errors.Is(err, errInterrupted) {
			w.Fatalf("%v\n%s", err, out)
		}
		w.awaitMessage("pvc-1", "run it again")
	}
	if out, err := w.recover(recovery.Options{}, "y\n", 1); err != nil {
		w.Fatalf("%v\n%s", err, out)
	}
}

func (w *rescueWorld) checkRecovered() {
	v := w.awaitReplicas("pvc-1")
	if st := v.Status; st.Epoch <= promised || st.LostEpoch != st.Epoch || !st.Initialized || !slices.Equal(st.Voters, []string{"r0", "r1"}) || v.Spec.Compression != "zstd" {
		w.Errorf("%+v, %+v", v.Spec, st)
	}
	w.checkRecord(v.Name)
	w.deployments(3)
	if v = w.get("pvc-1"); v.Annotations[v1alpha1.AnnotationRecovering] != "" {
		w.Errorf("annotations %v", v.Annotations)
	}
	var (
		p     corev1.PersistentVolume
		claim corev1.PersistentVolumeClaim
		s     v1alpha1.Snapshot
	)
	content := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshotContent"}}
	w.must(errors.Join(w.c.Get(w.Context(), client.ObjectKey{Name: v.Name}, &p), w.c.Get(w.Context(), client.ObjectKey{Namespace: "shop", Name: "data"}, &claim),
		w.c.Get(w.Context(), client.ObjectKey{Name: "daily"}, &s), w.c.Get(w.Context(), client.ObjectKey{Name: "recovered-daily"}, content)))
	if b := pv.Describe(&p, &claim); b.Class != "fast" || b.FileSystem != "xfs" || b.Labels["app"] != "db" || b.ReclaimPolicy != "Delete" || claim.Spec.VolumeName != p.Name {
		w.Errorf("binding %+v", b)
	}
	if handle, _, _ := unstructured.NestedString(content.Object, "spec", "source", "snapshotHandle"); handle != "pvc-1/3.7" || !s.LostStatus() {
		w.Errorf("handle %s, snapshot %+v", handle, s)
	}
	if mode, _, _ := unstructured.NestedString(content.Object, "spec", "sourceVolumeMode"); mode != "Filesystem" {
		w.Errorf("the content has the volume mode %q", mode)
	}
	w.setTaken(&s)
	w.awaitOutput("Nothing to recover")
}

// giveAnotherClaim needs what the operator has recorded of the first one.
func (w *rescueWorld) giveAnotherClaim() {
	var claim corev1.PersistentVolumeClaim
	p, name := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "pvc-1"}}, client.ObjectKey{Namespace: "other", Name: "old"}
	o := recovery.Options{Claims: map[string]client.ObjectKey{p.Name: name}}
	if out, err := w.recover(o, "y\n", -1); !errors.Is(err, rescue.ErrIncomplete) {
		w.Fatalf("a second claim: %v\n%s", err, out)
	}
	w.must(w.c.Get(w.Context(), client.ObjectKey{Namespace: "shop", Name: "data"}, &claim))
	w.change(p, func() { p.Spec.ClaimRef.UID = claim.UID })
	w.eventually("the binding", func() string { return unless(pv.BindingOf(w.get(p.Name)) != nil, "there is none") })
	w.deleteClaim(&claim)
	w.change(p, func() { p.Finalizers = nil })
	w.must(w.c.Delete(w.Context(), p))
	if out, err := w.recover(o, "y\n", -1); err != nil {
		w.Fatalf("%v\n%s", err, out)
	}
	w.must(errors.Join(w.c.Get(w.Context(), name, &claim), w.c.Get(w.Context(), client.ObjectKeyFromObject(p), p)))
	if v := w.get(p.Name); p.Spec.CSI.FSType != "xfs" || v.Spec.Claim != name.String() || v.Annotations[v1alpha1.AnnotationAdopt] != "" {
		w.Errorf("%+v of the claim %s, with %v", p.Spec.CSI, v.Spec.Claim, v.Annotations)
	}
}

func (w *rescueWorld) reviveWithOneNode() {
	before := w.get("pvc-1")
	lost, kept := before.Status.Replicas[0], before.Status.Replicas[1]
	target := w.pod("pvc-1-ctrl-b", kept.Node, v1alpha1.RoleTarget, "")
	w.node(lost.Node, false)
	if out, err := w.recover(recovery.Options{AcceptLoss: true}, "y\n", -1); !errors.Is(err, rescue.ErrIncomplete) {
		w.Fatalf("without its name: %v\n%s", err, out)
	}
	for range 2 {
		if out, err := w.recover(recovery.Options{Only: []string{"pvc-1"}, AcceptLoss: true}, "y\n", -1); err != nil {
			w.Fatalf("%v\n%s", err, out)
		}
	}
	if st := w.get("pvc-1").Status; st.Epoch != before.Status.Epoch+1 || st.LostEpoch != st.Epoch || !slices.Equal(st.Voters, []string{kept.ID}) {
		w.Errorf("status %+v", st)
	}
	w.checkRecord("pvc-1")
	var s v1alpha1.Snapshot
	w.must(errors.Join(w.c.Get(w.Context(), client.ObjectKey{Name: "daily"}, &s), w.c.Get(w.Context(), client.ObjectKeyFromObject(target), target)))
	if s.Taken() || !s.LostStatus() || target.DeletionTimestamp == nil {
		w.Errorf("snapshot %+v, target %+v", s, target.ObjectMeta)
	}
	w.eventually("the lost replica's Deployment goes", func() string {
		err := w.c.Get(w.Context(), client.ObjectKey{Namespace: v1alpha1.Namespace, Name: "pvc-1-rep-" + lost.ID}, &appsv1.Deployment{})
		return unless(err != nil, "it exists")
	})
	if _, err := w.gates[lost.Node].Open(w.Context(), "pvc-1-"+lost.ID); err != nil {
		w.Errorf("the extent of the lost replica: %v", err)
	}
}

// unless returns the answer for eventually.
func unless(done bool, why string) string {
	if done {
		return ""
	}
	return why
}
