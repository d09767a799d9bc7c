//go:build e2e

package e2e

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/cask-storage/cask/api/v1alpha1"
)

var restoreMiB = flag.Int("restore-mib", 100, "how much data the claim of TestRestoreByID has; it is four times as large")

// TestRestoreByID restores a deleted backup into another namespace, through a store that has no
// Backup object, as a new cluster would. The pod runs before the copy ends, and outlasts the mover.
func TestRestoreByID(t *testing.T) {
	long(t)
	ns := namespace(t)
	class(t, ns, single)
	first := newBackupStore(t, ns)
	using(t, ns, "app", "", pvc{name: "data", size: fmt.Sprintf("%dMi", *restoreMiB*4)})
	sum := sh(t, ns, "app", fmt.Sprintf("dd if=/dev/urandom of=/data/file bs=1M count=%d conv=fsync 2>/dev/null; md5sum < /data/file", *restoreMiB))
	take(t, fmt.Sprintf(oneSnapshot, "nightly", ns, first.snapshotClass))
	id := handle(t, ns, "nightly")
	kubectl(t, "-n", ns, "delete", "volumesnapshot/nightly", "pod/app", "pvc/data")

	restore := func(t *testing.T, into string, store backupStore) {
		t.Helper()
		out, err := cask("restore", id, "--store", store.name, "-n", into, "--endpoint", store.config.Endpoint)
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		run := out[strings.LastIndex(out, " ")+1:] // the label of the other objects
		t.Cleanup(func() {
			kubectl(t, "delete", "volumesnapshots,volumesnapshotcontents", "-A", "--wait=false", "-l", strings.TrimSpace(run))
		})
		pod(t, into, "app", "", "Filesystem")
	}
	t.Run("slow", func(t *testing.T) {
		own := namespace(t)
		store := first.again(t, own, func(s *v1alpha1.BackupStoreSpec) { s.Bandwidth = "3MB/s" })
		pluginSays(t, ns, "backups "+store.name+" --endpoint "+store.config.Endpoint, ns+"/data", strings.Replace(id, first.name, store.name, 1))
		began := time.Now()
		restore(t, own, store)
		ready(t, own, "app")
		t.Logf("the pod is ready %v after the command has begun", time.Since(began).Round(time.Second))
		// From here on the copy takes about half a minute at any size.
		mergePatch(t, theStore(store.name), fmt.Sprintf(`{"spec":{"bandwidth":"%dMB/s"}}`, max(3, *restoreMiB*3/100)))
		volume := volumeOf(t, own)
		mover := volumePods(volume, v1alpha1.LabelRole+"="+v1alpha1.RoleMover)
		if getField(t, theVolume(volume), "{.status.source.copied}") == "true" {
			t.Log("the copy has ended before the pod was ready")
		} else {
			kubectl(t, "-n", mover.ns, "delete", "pods", "--wait=false", "-l", mover.labels)
		}
		if got := sh(t, own, "app", "echo new > /data/other; sync; md5sum < /data/file"); got != sum {
			t.Errorf("restored %s, written %s", got, sum)
		}
		awaitField(t, 3*time.Minute, theVolume(volume), "{.status.source.copied}", "true")
		awaitGone(t, time.Minute, mover)
	})
	t.Run("key", func(t *testing.T) {
		own := namespace(t)
		wrong, err := age.GenerateX25519Identity()
		must(t, err)
		applyForTest(t, fmt.Sprintf("{apiVersion: v1, kind: Secret, metadata: {name: %s, namespace: cask-system}, stringData: {identity: %s}}", own, wrong))
		store := first.again(t, own, func(s *v1alpha1.BackupStoreSpec) { s.IdentitySecret = own })
		restore(t, own, store)
		awaitEvents(t, 2*time.Minute, own, "involvedObject.kind=PersistentVolumeClaim", "SourceKeyWrong")
		awaitField(t, time.Second, theClaim(own, "data"), "{.status.phase}", "Pending")
		mergePatch(t, theStore(store.name), fmt.Sprintf(`{"spec":{"identitySecret":"%s-key"}}`, store.name))
		ready(t, own, "app")
		if got := sh(t, own, "app", "md5sum < /data/file"); got != sum {
			t.Errorf("restored %s, written %s", got, sum)
		}
	})
}
