package controllers_test

import (
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/container-storage-interface/spec/lib/go/csi"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers"
	"github.com/cask-storage/cask/controllers/internal/movers"
	csicontroller "github.com/cask-storage/cask/csi/controller"
	"github.com/cask-storage/cask/internal/app/moverd"
	"github.com/cask-storage/cask/internal/app/moverd/movertest"
	"github.com/cask-storage/cask/internal/backup/s3test"
	"github.com/cask-storage/cask/internal/rules/mover"
	"github.com/cask-storage/cask/pkg/block"
	"github.com/cask-storage/cask/pkg/replication/peer"
)

const backedUpSize = 1 << 20

// backupWorld adds the real CSI controller, real movers and a real S3 server. It acts the kubelet,
// and the part of the target that takes snapshots.
type backupWorld struct {
	*world
	csi    *csicontroller.Server
	volume *movertest.Volume
	data   []byte
}

func newBackupWorld(t *testing.T) *backupWorld {
	w := &backupWorld{world: newWorld(t), data: make([]byte, backedUpSize)}
	w.node("node1", true)
	w.must(w.c.Create(t.Context(), &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "pvc-1"},
		Spec: v1alpha1.VolumeSpec{Size: resource.MustParse("1Mi"), Replicas: 1}}))
	w.condition("pvc-1", v1alpha1.ConditionPlaced, "NoPoolMatches") // so it is new, and no pool is searched for it
	w.pool("default", "node1")
	w.deployments(2)
	w.target(w.pod("pvc-1-ctrl-x", "node1", v1alpha1.RoleTarget, "").Name, "node1")
	w.volume = movertest.Serve(t, "pvc-1", w.secret(v1alpha1.PeerSecretName("pvc-1"))[peer.KeyFile])
	api, err := client.New(as(w.cfg, "cask-csi-controller"), client.Options{Scheme: controllers.Scheme()})
	w.must(err)
	w.csi = csicontroller.New(csicontroller.Options{Client: api, PublishTimeout: 10 * time.Millisecond})
	return w
}

// secret returns no data if the Secret is missing.
func (w *backupWorld) secret(name string) map[string][]byte {
	var s corev1.Secret
	w.must(client.IgnoreNotFound(w.c.Get(w.Context(), client.ObjectKey{Namespace: v1alpha1.Namespace, Name: name}, &s)))
	return s.Data
}

func (w *backupWorld) listMovers() []corev1.Pod {
	var pods corev1.PodList
	w.must(w.c.List(w.Context(), &pods, client.MatchingLabels{v1alpha1.LabelRole: v1alpha1.RoleMover}))
	return pods.Items
}

// runMover runs a pod's command line with the Secrets that it mounts.
func (w *backupWorld) runMover(pod *corev1.Pod) {
	root, container := w.TempDir(), pod.Spec.Containers[0]
	for i, mount := range container.VolumeMounts {
		source := pod.Spec.Volumes[i].Secret
		data := w.secret(source.SecretName)
		if data == nil && source.Optional == nil {
			w.Fatalf("pod %s cannot start without Secret %s", pod.Name, source.SecretName)
		}
		w.must(os.MkdirAll(filepath.Join(root, mount.MountPath), 0o700))
		for name, content := range data {
			w.must(os.WriteFile(filepath.Join(root, mount.MountPath, name), content, 0o600))
		}
	}
	c, err := moverd.Parse(flag.NewFlagSet("", flag.ContinueOnError), container.Args)
	w.must(err)
	c.Task = strings.ReplaceAll(c.Task, movers.SnapshotsAddress(w.get("pvc-1")), w.volume.Address) // what its Service does
	c.Secrets, c.Health, c.Report, c.Log = filepath.Join(root, c.Secrets), "", "", slog.New(slog.DiscardHandler)
	report := moverd.Run(w.Context(), c)
	end := &corev1.ContainerStateTerminated{Message: string(report.Encode()), FinishedAt: metav1.Now()}
	if pod.Status.Phase = corev1.PodSucceeded; report.Failed() {
		end.ExitCode, pod.Status.Phase = 1, corev1.PodFailed
	}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: container.Name, State: corev1.ContainerState{Terminated: end}}}
	w.must(client.IgnoreNotFound(w.c.Status().Update(w.Context(), pod)))
}

func (w *backupWorld) actTarget() (left int) {
	var all v1alpha1.SnapshotList
	w.must(w.c.List(w.Context(), &all))
	for _, x := range all.Items {
		if x.Status.Seq == 0 && len(x.Finalizers) > 0 {
			seq := w.volume.Add(movertest.Snapshot{Data: w.data, Written: block.Set{{Len: 64 << 10}}})
			x.Status = v1alpha1.SnapshotStatus{Epoch: 1, Seq: seq, Size: resource.NewQuantity(backedUpSize, resource.BinarySI), TakenAt: new(metav1.Now())}
			meta.SetStatusCondition(&x.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue, Reason: "Taken"})
		}
		x.Status.Released = x.Status.Releasing
		_ = w.c.Status().Update(w.Context(), &x) // the next call tries again
	}
	return len(all.Items)
}

// await runs movers and takes snapshots until ok says "".
func (w *backupWorld) await(what string, ok func() string) {
	w.Helper()
	w.eventually(what, func() string {
		w.actTarget()
		for _, pod := range w.listMovers() {
			if pod.Status.Phase == corev1.PodPending {
				w.runMover(&pod)
			}
		}
		return ok()
	})
}

func (w *backupWorld) awaitReady(o client.Object, conditions *[]metav1.Condition, reason string) {
	w.Helper()
	w.await(o.GetName()+" is "+reason, func() string {
		w.must(w.c.Get(w.Context(), client.ObjectKeyFromObject(o), o))
		if c := meta.FindStatusCondition(*conditions, v1alpha1.ConditionReady); c == nil || c.Reason != reason {
			return sprint(c)
		}
		return ""
	})
}

func (w *backupWorld) backUp(name string, ready bool) (answer *csi.Snapshot) {
	w.Helper()
	w.await("backup "+name, func() string {
		r, err := w.csi.CreateSnapshot(w.Context(), &csi.CreateSnapshotRequest{Name: name, SourceVolumeId: "pvc-1",
			Parameters: map[string]string{"store": "vault", "csi.storage.k8s.io/volumesnapshot/namespace": "shop"}})
		if answer = r.GetSnapshot(); err != nil || answer.GetReadyToUse() != ready {
			return fmt.Sprint(answer, err)
		}
		return ""
	})
	return answer
}

func (w *backupWorld) awaitRest(backups int) {
	w.Helper()
	w.await("rest", func() string {
		var all v1alpha1.BackupList
		w.must(w.c.List(w.Context(), &all, client.MatchingLabels{v1alpha1.LabelStore: "vault"}))
		if pods, snapshots := len(w.listMovers()), w.actTarget(); len(all.Items) != backups || pods+snapshots > 0 {
			return fmt.Sprintf("%d movers, %d snapshots, backups: %s", pods, snapshots, sprint(all.Items))
		}
		return ""
	})
}

func TestBackups(t *testing.T) {
	config := s3test.Start(t, s3test.Versity).NewBucket(t, s3test.BucketOptions{})
	w := newBackupWorld(t)
	key, _ := age.GenerateX25519Identity()
	spec := v1alpha1.BackupStoreSpec{Endpoint: config.Endpoint, Bucket: config.Bucket, Secret: "s3", Recipients: []string{key.String()}, Namespaces: []string{"sh*"}}
	store := &v1alpha1.BackupStore{ObjectMeta: metav1.ObjectMeta{Name: "vault"}, Spec: spec}
	if err := w.c.Create(t.Context(), store); err == nil || !strings.Contains(err.Error(), "this is a private key") {
		t.Fatalf("a private key as a recipient: %v", err)
	}
	spec.Recipients[0] = key.Recipient().String()
	w.must(w.c.Create(t.Context(), store))
	w.awaitReady(store, &store.Status.Conditions, mover.ReasonInvalid)

	// The store lacks its Secret. The backup is cut, and waits.
	copy(w.data, "first")
	first := w.backUp("first", false)
	b := &v1alpha1.Backup{ObjectMeta: metav1.ObjectMeta{Name: "first"}}
	w.awaitReady(b, &b.Status.Conditions, "StoreNotReady")
	w.must(w.c.Create(t.Context(), &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: v1alpha1.Namespace, Name: "s3"},
		StringData: map[string]string{v1alpha1.KeyAccessKeyID: config.Credentials.AccessKeyID, v1alpha1.KeySecretAccessKey: config.Credentials.SecretAccessKey}}))
	w.must(w.c.Patch(t.Context(), store, client.RawPatch("application/merge-patch+json", []byte(`{"spec":{"keepDeleted":"0"}}`))))
	w.backUp("first", true)
	copy(w.data, "second")
	second := w.backUp("second", true)
	w.awaitRest(2)

	// Another name for the bucket has no Backup objects, like a store in a new cluster.
	w.must(w.c.Create(t.Context(), &v1alpha1.BackupStore{ObjectMeta: metav1.ObjectMeta{Name: "again"}, Spec: spec}))
	w.await("import", func() string {
		r, err := w.csi.GetSnapshot(t.Context(), &csi.GetSnapshotRequest{SnapshotId: strings.Replace(first.GetSnapshotId(), "vault", "again", 1)})
		if got := r.GetSnapshot(); !got.GetReadyToUse() || got.GetSizeBytes() != backedUpSize || got.GetCreationTime().GetSeconds() != first.GetCreationTime().GetSeconds() {
			return fmt.Sprint(got, err)
		}
		return ""
	})

	for left, x := range []*csi.Snapshot{first, second} {
		_, err := w.csi.DeleteSnapshot(t.Context(), &csi.DeleteSnapshotRequest{SnapshotId: x.GetSnapshotId()})
		w.must(err)
		w.awaitRest(1 - left)
	}
}
