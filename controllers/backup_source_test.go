package controllers_test

import (
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/replication/peer"
	"github.com/cask-storage/cask/pkg/target"
)

const sourceID = "backup:vault/old/point"

var restoreMoverKey = client.ObjectKey{Namespace: v1alpha1.Namespace, Name: "pvc-1-src"}

// The operator and the target have the rights of their pods, under the chart's admission policies.
func TestVolumeFromBackup(t *testing.T) {
	w := newWorld(t)
	w.node("node1", true)
	w.pool("default", "node1")
	spec := v1alpha1.VolumeSpec{Size: resource.MustParse("2Gi"), Replicas: 1, Clone: v1alpha1.CloneLinked,
		Source: &v1alpha1.VolumeSource{Snapshot: sourceID, Size: resource.MustParse("1Gi")}}
	w.must(w.c.Create(t.Context(), &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "pvc-1"}, Spec: spec}))
	w.condition("pvc-1", v1alpha1.ConditionPlaced, "SourceMissing")
	store := &v1alpha1.BackupStore{ObjectMeta: metav1.ObjectMeta{Name: "vault"}, Spec: v1alpha1.BackupStoreSpec{
		Endpoint: "s3.invalid", Bucket: "bucket", Secret: "s3", Recipients: []string{"age1x"}, Namespaces: []string{"shop"}}}
	w.must(w.c.Create(t.Context(), store))
	w.touchVolume("created")
	spec.Claim = "guest/data"
	w.must(w.c.Create(t.Context(), &v1alpha1.Volume{ObjectMeta: metav1.ObjectMeta{Name: "guest"}, Spec: spec}))
	w.condition("guest", v1alpha1.ConditionPlaced, "SourceRefused")
	w.deployments(3)
	w.checkRestoreKeys()

	pod := w.pod("pvc-1-ctrl-x", "node1", v1alpha1.RoleTarget, "")
	served := w.target(pod.Name, "node1")
	var service corev1.Service
	w.must(w.c.Get(t.Context(), restoreMoverKey, &service))
	settings, err := served.First(t.Context())
	if want := (target.Source{Volume: sourceID, Backup: sourceID, Address: service.Spec.ClusterIP + ":4501", Seq: 1, Size: 1 << 30}); err != nil || settings.Source != want {
		t.Errorf("the target gets %+v, want %+v: %v", settings.Source, want, err)
	}

	w.must(served.ReportSource(t.Context(), target.SourceHealth{Reason: target.ReasonSourceKeyMissing, Message: "no key"}))
	w.patchStore(store, `{"spec":{"identitySecret":"private"}}`)
	w.eventually("the mover gets the key", func() string {
		if names := secretsOf(w.restoreMover()); !slices.Equal(names, []string{"private", "pvc-1-peers", "s3"}) {
			return sprint(names)
		}
		return ""
	})

	w.must(served.Copied(t.Context(), 0))
	w.deployments(2)
	w.eventually("the mover's Service is deleted", func() string {
		if err := w.c.Get(t.Context(), restoreMoverKey, &service); !apierrors.IsNotFound(err) {
			return sprint(err)
		}
		return ""
	})
}

// touchVolume starts a pass, which a change of the store does only after some seconds.
func (w *world) touchVolume(value string) {
	w.must(w.c.Patch(w.Context(), w.get("pvc-1"), client.RawPatch("application/merge-patch+json", []byte(`{"metadata":{"annotations":{"test":"`+value+`"}}}`))))
}

func (w *world) patchStore(store *v1alpha1.BackupStore, patch string) {
	w.must(w.c.Patch(w.Context(), store, client.RawPatch("application/merge-patch+json", []byte(patch))))
	w.touchVolume(store.ResourceVersion)
}

func (w *world) restoreMover() *corev1.PodSpec {
	var d appsv1.Deployment
	w.must(w.c.Get(w.Context(), restoreMoverKey, &d))
	return &d.Spec.Template.Spec
}

func secretsOf(pod *corev1.PodSpec) (names []string) {
	for _, v := range pod.Volumes {
		names = append(names, v.Secret.SecretName)
	}
	slices.Sort(names)
	return names
}

// checkRestoreKeys: mover and target share a key, and the mover lacks that of the replicas.
func (w *world) checkRestoreKeys() {
	var secret corev1.Secret
	w.must(w.c.Get(w.Context(), client.ObjectKey{Namespace: v1alpha1.Namespace, Name: "pvc-1-peers"}, &secret))
	pod := w.restoreMover()
	items := pod.Volumes[slices.IndexFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Secret.SecretName == secret.Name })].Secret.Items
	if len(items) != 1 || items[0].Path != peer.KeyFile {
		w.Fatalf("the mover mounts %v", items)
	}
	mounted := secret.Data[items[0].Key]
	shared, err := peer.SnapshotKey(mounted)
	if err != nil || shared != string(secret.Data[peer.SourceFile]) || strings.EqualFold(string(mounted), string(secret.Data[peer.KeyFile])) {
		w.Errorf("the mover's key does not fit the target's, or is that of the volume: %v", err)
	}
}
