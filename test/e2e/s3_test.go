//go:build e2e

package e2e

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/backup/bucket"
)

// backupStore is a BackupStore on the lab's S3 server, with a prefix and a key of its own.
type backupStore struct {
	name                      string
	snapshotClass, groupClass string // they send snapshots to the store
	identity, recipient       string // its private and its public key
	spec                      v1alpha1.BackupStoreSpec
	config                    bucket.Config // as this machine reaches it
}

func theStore(name string) query { return query{kind: "BackupStore", name: name} }

// newBackupStore starts the lab's S3 server if necessary, and waits until a new store for that
// namespace is ready. When the test ends, the store goes and its objects stay.
func newBackupStore(t *testing.T, ns string, changes ...func(*v1alpha1.BackupStoreSpec)) backupStore {
	t.Helper()
	server := map[string]string{}
	for line := range strings.Lines(lab(t, "s3")) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		server[name] = value
	}
	key, err := age.GenerateX25519Identity()
	must(t, err)
	s := backupStore{identity: key.String(), recipient: key.Recipient().String(), config: bucket.Config{
		Endpoint:    server["S3_HOST_ENDPOINT"],
		Credentials: bucket.Credentials{AccessKeyID: server[v1alpha1.KeyAccessKeyID], SecretAccessKey: server[v1alpha1.KeySecretAccessKey]},
	}}
	s.spec = v1alpha1.BackupStoreSpec{Endpoint: server["S3_ENDPOINT"], Bucket: server["S3_BUCKET"], Prefix: newStoreName(), Recipients: []string{s.recipient}}
	return s.again(t, ns, changes...)
}

func newStoreName() string { return "e2e-" + strings.ToLower(rand.Text()[:8]) }

// again creates another store for the same objects, as a second cluster has.
func (s backupStore) again(t *testing.T, ns string, changes ...func(*v1alpha1.BackupStoreSpec)) backupStore {
	t.Helper()
	s.name = newStoreName()
	s.snapshotClass, s.groupClass = s.name, s.name
	s.spec.Secret, s.spec.IdentitySecret, s.spec.Namespaces = s.name+"-credentials", s.name+"-key", []string{ns}
	const secret = "{apiVersion: v1, kind: Secret, metadata: {name: %s, namespace: cask-system}, stringData: {%s}}"
	keys := s.config.Credentials
	applyForTest(t, fmt.Sprintf(secret, s.spec.Secret,
		fmt.Sprintf("%s: %q, %s: %q", v1alpha1.KeyAccessKeyID, keys.AccessKeyID, v1alpha1.KeySecretAccessKey, keys.SecretAccessKey)))
	applyForTest(t, fmt.Sprintf(secret, s.spec.IdentitySecret, v1alpha1.KeyIdentity+": "+s.identity))
	for _, change := range changes {
		change(&s.spec)
	}
	s.config.Bucket, s.config.Prefix = s.spec.Bucket, s.spec.Prefix
	spec, err := json.Marshal(s.spec)
	must(t, err)
	applyForTest(t, fmt.Sprintf("{apiVersion: cask.storage/v1alpha1, kind: BackupStore, metadata: {name: %s}, spec: %s}", s.name, spec))
	const class = "{apiVersion: %s, kind: %s, metadata: {name: %s}, driver: csi.cask.storage, deletionPolicy: Delete, parameters: {store: %[3]s}}"
	applyForTest(t, fmt.Sprintf(class, "snapshot.storage.k8s.io/v1", "VolumeSnapshotClass", s.name))
	applyForTest(t, fmt.Sprintf(class, "groupsnapshot.storage.k8s.io/v1", "VolumeGroupSnapshotClass", s.name))
	awaitWords(t, 2*time.Minute, theStore(s.name), `{range .status.conditions[*]}{.type}={.status} {.message}{"\n"}{end}`, "Ready=True")
	return s
}

// open gives the test the store's objects.
func (s backupStore) open(t *testing.T) bucket.Bucket {
	t.Helper()
	b, err := bucket.Open(s.config)
	must(t, err)
	t.Cleanup(b.Close)
	return b
}
