//go:build !without_kubernetes

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"filippo.io/age"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/app/plugin/restore"
	"github.com/cask-storage/cask/internal/backup/access"
	"github.com/cask-storage/cask/internal/backup/bucket"
	"github.com/cask-storage/cask/internal/backup/s3test"
	"github.com/cask-storage/cask/internal/backup/series"
	"github.com/cask-storage/cask/internal/sys/seedtest"
)

// leftBucket is what a lost cluster has left on a real S3 server.
type leftBucket struct {
	*testing.T
	config   bucket.Config
	bucket   bucket.Bucket
	identity *age.X25519Identity
	content  image // of every volume
}

type image []byte

func (i image) ReadAt(_ context.Context, p []byte, off uint64) error {
	copy(p, i[off:])
	return nil
}

func newLeftBucket(t *testing.T) *leftBucket {
	b := &leftBucket{T: t, config: s3test.Start(t, s3test.Versity).NewBucket(t, s3test.BucketOptions{}), content: make(image, 4<<20)}
	b.bucket = s3test.Open(t, b.config)
	seedtest.Fill(b.content[8192:3<<20], rand.New(rand.NewPCG(1, 2)))
	var err error
	b.identity, err = age.GenerateX25519Identity()
	must(t, err)
	group := map[string]string{access.NoteGroup: "g", access.NoteGroupSize: "2"}
	b.write("one", nil, "single")
	b.write("data", group, "data")
	b.write("wal", group, "wal")
	b.write("half", map[string]string{access.NoteGroup: "h", access.NoteGroupSize: "2"}, "half")
	b.write("pair", nil, "left", "right")
	b.write("odd", nil, "x\x1b[2Jy")
	must(t, b.bucket.Put(t.Context(), "photos/cat", []byte("no series"), bucket.PutOptions{}))
	return b
}

// write adds the point "p" with claims of the namespace shop.
func (b *leftBucket) write(name string, notes map[string]string, claims ...string) {
	keys, err := series.ParseKeys(series.KeyText{Private: b.identity.String()})
	must(b.T, err)
	s, err := series.New(b.bucket, name, series.Options{Keys: keys})
	must(b.T, err)
	q := series.Request{Name: "p", Time: time.Unix(1e9, 0), Notes: notes}
	for _, claim := range claims {
		member := series.Member{Size: uint64(len(b.content))}
		member.Claim, err = json.Marshal(v1alpha1.BackupClaim{Namespace: "shop", Name: claim, StorageClass: "fast", VolumeMode: "Block", Labels: map[string]string{"app": "db"}})
		must(b.T, err)
		if len(claims) > 1 {
			member.Name = claim
		}
		q.Members = append(q.Members, series.Source{Member: member, Data: b.content})
	}
	_, err = s.Write(b.Context(), q)
	must(b.T, err)
}

// commandSays runs a command, which must print all these words, or fail with them if the first is "error".
func commandSays(t *testing.T, kubeconfig, args string, words ...string) string {
	t.Helper()
	root, out := newRoot("cask", new(cluster)), new(bytes.Buffer)
	root.SetOut(out)
	root.SetArgs(append(strings.Fields(args), "--kubeconfig", kubeconfig))
	err := root.ExecuteContext(t.Context())
	if err != nil {
		fmt.Fprintln(out, "error:", err)
	}
	failed := err != nil && (len(words) == 0 || words[0] != "error")
	for _, word := range words {
		failed = failed || !strings.Contains(out.String(), word)
	}
	if failed {
		t.Errorf("%s must say %q:\n%s", args, words, out)
	}
	return out.String()
}

func TestBackupsWithoutCluster(t *testing.T) {
	b, dir := newLeftBucket(t), t.TempDir()
	none, key, file := filepath.Join(dir, "no-kubeconfig"), filepath.Join(dir, "key.txt"), filepath.Join(dir, "disk.img")
	flags := fmt.Sprintf(" --endpoint %s/ --bucket %s --prefix /%s/", b.config.Endpoint, b.config.Bucket, b.config.Prefix)
	t.Setenv(bucket.SecretAccessKeyID, b.config.Credentials.AccessKeyID+"\r\n")
	t.Setenv(bucket.SecretAccessKey, "")
	commandSays(t, none, "backups", "error", "--endpoint and --bucket")
	commandSays(t, none, "backups"+flags, "error", "AWS_SECRET_ACCESS_KEY")
	t.Setenv(bucket.SecretAccessKey, "wrong")
	commandSays(t, none, "backups"+flags, "error", "denied")
	t.Setenv(bucket.SecretAccessKey, b.config.Credentials.SecretAccessKey)
	commandSays(t, none, "backups"+flags, "backup:store/one/p", "2001-09-09T01:46:40Z  4Mi", "backup:store/pair/p/right", "Stored,Group", "shop/x?[2Jy")
	commandSays(t, none, "backups -n other -o JSON"+flags, "[]")
	var listed []restore.Backup
	must(t, json.Unmarshal([]byte(commandSays(t, none, "backups vault -o json"+flags)), &listed))
	if len(listed) != 7 || listed[0].ID != "backup:vault/data/p" || listed[0].Claim.VolumeMode != "Block" || listed[0].Size != 4<<20 {
		t.Errorf("listed: %+v", listed)
	}

	flags += " --identity " + key
	other, err := age.GenerateX25519Identity()
	must(t, errors.Join(err, os.WriteFile(key, []byte(other.String()), 0o600)))
	commandSays(t, none, "download backup:store/one/p "+file+flags, "error", "private key")
	must(t, os.WriteFile(key, []byte("\ufeff# created\r\n"+b.identity.String()+"\r\n"), 0o600))
	commandSays(t, none, "download backup:store/pair/p "+file+flags, "error", "name one of its 2 volumes")
	commandSays(t, none, "download backup:store/pair/p/left "+file+flags, "4194304 bytes")
	if got, err := os.ReadFile(file); err != nil || !bytes.Equal(got, b.content) {
		t.Errorf("the image differs: %v", err)
	}
	commandSays(t, none, "download backup:store/one/p "+file+flags, "error", "is not overwritten")
	for object, err := range bucket.All(t.Context(), b.bucket, "one/parts/") {
		must(t, errors.Join(err, b.bucket.Delete(t.Context(), object.Key)))
	}
	commandSays(t, none, "download backup:store/one/p "+file+"2"+flags, "error", "disk.img2.partial has zeroes", "8192+3137536")
	if _, err := os.Stat(file + "2"); err == nil {
		t.Error("a damaged image has the name of a complete one")
	}
}

func (s *server) listSnapshotObjects(ctx context.Context, kind string) ([]unstructured.Unstructured, error) {
	list := unstructured.UnstructuredList{Object: map[string]any{"apiVersion": "snapshot.storage.k8s.io/v1", "kind": kind + "List"}}
	err := s.List(ctx, &list)
	return list.Items, err
}

// playSnapshotController makes each VolumeSnapshot ready.
func (s *server) playSnapshotController(t *testing.T) {
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() { // ends with the test's context
		for tick := time.Tick(50 * time.Millisecond); t.Context().Err() == nil; <-tick {
			all, _ := s.listSnapshotObjects(t.Context(), "VolumeSnapshot") // it is repeated
			for _, o := range all {
				if o.Object["status"] == nil {
					o.Object["status"] = map[string]any{"readyToUse": true}
					_ = s.Status().Update(t.Context(), &o) // the same
				}
			}
		}
	})
}

func TestRestoreInNewCluster(t *testing.T) {
	s, b := startServer(t), newLeftBucket(t)
	says := func(args string, words ...string) string {
		t.Helper()
		return commandSays(t, s.admin, args, words...)
	}
	s.kubectl(t, "", "create -f deploy/crd/snapshots -f deploy/crd/cask.storage_backups.yaml -f deploy/crd/cask.storage_backupstores.yaml")
	s.kubectl(t, "", "wait --for=condition=Established crd --all --timeout=2m")
	store := &v1alpha1.BackupStore{ObjectMeta: metav1.ObjectMeta{Name: "vault"}, Spec: v1alpha1.BackupStoreSpec{Endpoint: b.config.Endpoint, Bucket: b.config.Bucket,
		Prefix: b.config.Prefix, Secret: "s3", IdentitySecret: "key", Recipients: []string{b.identity.Recipient().String()}, Namespaces: []string{"shop", "default"}}}
	for _, o := range []client.Object{store, &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "cask"}, Provisioner: v1alpha1.DriverName},
		&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: v1alpha1.Namespace}},
		&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: v1alpha1.Namespace, Name: "s3"}, StringData: map[string]string{
			v1alpha1.KeyAccessKeyID: b.config.Credentials.AccessKeyID, v1alpha1.KeySecretAccessKey: b.config.Credentials.SecretAccessKey}},
	} {
		must(t, s.Create(t.Context(), o))
	}
	says("backups", "backup:vault/one/p")
	says("restore backup:old/one/p", "error", "this cluster has: vault", "--store")
	says("restore backup:vault/one/q", "error", "does not have")
	says("restore backup:vault/one/p", "error", `no StorageClass "fast"`, `["cask"]`)
	const restoring = "restore --storage-class cask --store Vault backup:old/"
	says(restoring+"one/p", "error", "create the namespace")
	must(t, s.Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "shop"}}))
	says(restoring+"one/p -n kube-system", "error", "spec.namespaces")
	says(restoring+"odd/p", "error", "cannot be the namespace and name")
	says(restoring+"half/p", "error", "1 of the 2", "--only")
	says(restoring+"data/p --name x", "error", "--suffix")
	free := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "free"}, Spec: corev1.PersistentVolumeSpec{StorageClassName: "cask",
		Capacity: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}, VolumeMode: new(corev1.PersistentVolumeBlock),
		AccessModes:            []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
		PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: v1alpha1.DriverName, VolumeHandle: "other"}}}}
	must(t, s.Create(t.Context(), free))
	says(restoring+"one/p --dry-run", "error", "free PersistentVolume free")
	free.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "shop", Name: "reserved"}
	must(t, s.Update(t.Context(), free))
	says(restoring+"one/p --dry-run --name reserved", "error", "free PersistentVolume free")
	s.kubectl(t, says(restoring+"one/p --dry-run", "deletionPolicy: Retain", "sourceVolumeMode: Block"), "create --dry-run=server -f -")
	says(restoring+"one/p --timeout 3s", "error", "no claim was created")
	s.wantRestored(t)

	s.playSnapshotController(t)
	says(restoring+"wal/p --only", "claim shop/wal is created from backup:vault/wal/p")
	says(restoring+"data/p", "error", "claim shop/wal exists already", "--name")
	says(restoring + "data/p --suffix=-2")
	says(restoring + "pair/p/left -n default")
	s.wantRestored(t, "default/left=pair/p/left db", "default/right=pair/p/right db", "shop/data-2=data/p ", "shop/wal=wal/p db", "shop/wal-2=wal/p ")
	s.restoreBehindFirewall(t, b, store)
}

// restoreBehindFirewall: this machine cannot reach the endpoint of the store.
func (s *server) restoreBehindFirewall(t *testing.T, b *leftBucket, store *v1alpha1.BackupStore) {
	proxy := s3test.NewProxy(t, b.config)
	proxy.SetFaults(s3test.Always(s3test.Cut))
	store.Spec.Endpoint = proxy.Config.Endpoint
	must(t, s.Update(t.Context(), store))
	commandSays(t, s.admin, "backups vault --endpoint "+b.config.Endpoint, "backup:vault/one/p")
	own := &v1alpha1.Backup{ObjectMeta: metav1.ObjectMeta{Name: "own", Labels: map[string]string{v1alpha1.LabelStore: "vault"}},
		Spec: v1alpha1.BackupSpec{Store: "vault", Series: "one", Point: "p", Source: &v1alpha1.BackupSource{Size: resource.MustParse("4Mi"), TakenAt: metav1.Now(),
			Claim: v1alpha1.BackupClaim{Namespace: "shop", Name: "single", StorageClass: "cask"}}}}
	must(t, s.Create(t.Context(), own))
	meta.SetStatusCondition(&own.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonStored})
	own.Status.LostBytes = 8192
	must(t, s.Status().Update(t.Context(), own))
	commandSays(t, s.admin, "restore backup:vault/one/p", "claim shop/single is created", "known to be damaged")

	// The other member of this group has no Backup object any more.
	half := &v1alpha1.Backup{ObjectMeta: metav1.ObjectMeta{Name: "half", Labels: map[string]string{v1alpha1.LabelStore: "vault", v1alpha1.LabelGroup: "h"}}, Spec: own.Spec}
	half.Spec.Series, half.Spec.Source.Claim.Name, half.Spec.Source.GroupSize = "half", "half", 2
	must(t, s.Create(t.Context(), half))
	half.Status = own.Status
	must(t, s.Status().Update(t.Context(), half))
	commandSays(t, s.admin, "restore backup:vault/half/p --endpoint "+b.config.Endpoint, "error", "1 of the 2")
}

// wantRestored follows each claim to its backup. There must be no other snapshot objects.
func (s *server) wantRestored(t *testing.T, want ...string) {
	t.Helper()
	var claims corev1.PersistentVolumeClaimList
	contents, errContents := s.listSnapshotObjects(t.Context(), "VolumeSnapshotContent")
	snapshots, errSnapshots := s.listSnapshotObjects(t.Context(), "VolumeSnapshot")
	must(t, errors.Join(errContents, errSnapshots, s.List(t.Context(), &claims)))
	handles := map[string]string{}
	for _, o := range contents {
		ref, _, _ := unstructured.NestedStringMap(o.Object, "spec", "volumeSnapshotRef")
		handles[ref["namespace"]+"/"+ref["name"]], _, _ = unstructured.NestedString(o.Object, "spec", "source", "snapshotHandle")
	}
	var got []string
	for _, c := range claims.Items {
		handle := strings.TrimPrefix(handles[c.Namespace+"/"+c.Spec.DataSource.Name], "backup:vault/")
		got = append(got, fmt.Sprintf("%s/%s=%s %s", c.Namespace, c.Name, handle, c.Labels["app"]))
		if *c.Spec.VolumeMode != corev1.PersistentVolumeBlock || c.Spec.Resources.Requests.Storage().Value() != 4<<20 {
			t.Errorf("claim %s: %+v", c.Name, c.Spec)
		}
	}
	if fmt.Sprint(got) != fmt.Sprint(want) || len(contents) != len(want) || len(snapshots) != len(want) {
		t.Errorf("claims %q with %d contents and %d snapshots, want %q", got, len(contents), len(snapshots), want)
	}
}
