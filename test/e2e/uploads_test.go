//go:build e2e

package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// backupOf returns the Backup behind a VolumeSnapshot.
func backupOf(t *testing.T, ns, name string) query {
	t.Helper()
	return query{kind: "Backup", name: "snapshot-" + getField(t, query{kind: "VolumeSnapshot", ns: ns, name: name}, "{.metadata.uid}")}
}

func deleteAtOnce(spec *v1alpha1.BackupStoreSpec) { spec.KeepDeleted = "0" }

// TestBackups: the second backup sends only what has changed, and neither stays in the pool. It
// is restored when the first backup and the volume are gone.
func TestBackups(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	class(t, ns, single)
	createPodUsing(t, ns, "app", "", pvc{name: "data"})
	store := newBackupStore(t, ns, deleteAtOnce)
	ready(t, ns, "app")
	volume := volumeOf(t, ns)
	sent := func(name, change string) int {
		sh(t, ns, "app", change+"; md5sum < /data/f > /data/sum")
		take(t, fmt.Sprintf(oneSnapshot, name, ns, store.snapshotClass))
		n, err := strconv.Atoi(getField(t, backupOf(t, ns, name), "{.status.sentBytes}"))
		must(t, err)
		return n
	}
	full := sent("one", "head -c 30000000 /dev/urandom > /data/f")
	increment := sent("two", "dd if=/dev/urandom of=/data/f bs=1M seek=7 count=1 conv=notrunc")
	if t.Logf("the backups have sent %d and %d bytes", full, increment); full < 30e6 || increment < 1e6 || increment > 5e6 {
		t.Error("the first backup must send 30 MB, and the second 1 MB")
	}
	pluginSays(t, ns, "explain data", "backup:"+store.name+"/"+volume, "Stored")

	first, second := backupOf(t, ns, "one"), backupOf(t, ns, "two")
	startDeletion(t, thePod(ns, "app"), theClaim(ns, "data"), query{kind: "VolumeSnapshot", ns: ns, name: "one"})
	awaitGone(t, deletion, first, theVolume(volume)) // a snapshot in the pool would keep the volume
	using(t, ns, "restored", "", pvc{name: "restored", source: fromSnapshot("two")})
	sh(t, ns, "restored", "md5sum < /data/f | cmp - /data/sum")
	status(t, time.Minute, getField(t, theClaim(ns, "restored"), "{.spec.volumeName}"), "{.status.source.copied}", "true")

	deleteAndWait(t, query{kind: "VolumeSnapshot", ns: ns, name: "two"})
	awaitGone(t, deletion, second)
}

// TestBackupWaitsForItsStore: a backup that was cut survives a store that does not work, the sleep
// of its volume, and the deletion of its claim. Its VolumeSnapshot says what it waits for.
func TestBackupWaitsForItsStore(t *testing.T) {
	long(t)
	t.Parallel()
	ns := namespace(t)
	class(t, ns, map[string]string{"replicas": "1", "sleepAfter": "10s"})
	store := newBackupStore(t, ns, deleteAtOnce)
	using(t, ns, "app", "", pvc{name: "data"})
	volume := volumeOf(t, ns)
	sh(t, ns, "app", "echo kept > /data/f")
	mergePatch(t, theStore(store.name), `{"spec":{"secret":"missing"}}`)

	request := apply(t, fmt.Sprintf(oneSnapshot, "one", ns, store.snapshotClass))[0]
	awaitWords(t, 2*time.Minute, request, "{.status.error.message}", "Secret missing is missing")
	startDeletion(t, thePod(ns, "app"), theClaim(ns, "data"))
	status(t, 2*time.Minute, volume, "{.status.state}", "Asleep")

	mergePatch(t, theStore(store.name), fmt.Sprintf(`{"spec":{"secret":%q}}`, store.spec.Secret))
	awaitWords(t, 3*time.Minute, request, "{.status}", `"readyToUse":true`)
	awaitGone(t, deletion, theVolume(volume))
	using(t, ns, "restored", "", pvc{name: "restored", source: fromSnapshot("one")})
	sh(t, ns, "restored", "grep kept /data/f")
}

// TestGroupOfBackups: a policy backs up two claims at one instant. A member can be restored by its
// VolumeSnapshot, and all by the ID of one.
func TestGroupOfBackups(t *testing.T) {
	long(t)
	t.Parallel()
	ns := namespace(t)
	class(t, ns, single)
	store := newBackupStore(t, ns, deleteAtOnce)
	using(t, ns, "app", "", pvc{name: "data"}, pvc{name: "log"})
	sh(t, ns, "app", "echo data > /data/f; echo log > /log/f")
	policy := apply(t, fmt.Sprintf("{apiVersion: cask.storage/v1alpha1, kind: ProtectionPolicy, metadata: {name: all, namespace: %s}, "+
		"spec: {selector: {matchLabels: {copy: 'false'}}, keep: {last: 9}, schedule: '* * * * *', together: true, className: %s}}", ns, store.groupClass))[0]
	awaitWords(t, 5*time.Minute, policy, "{.status.claims[0].lastGood}", "all-")
	group := getField(t, policy, "{.status.claims[0].lastGood}")
	deleteAndWait(t, policy)

	members := fmt.Sprintf(`{range .items[?(@.status.volumeGroupSnapshotName=="%s")]}{.spec.source.persistentVolumeClaimName}={.metadata.name} {end}`, group)
	awaitWords(t, time.Minute, query{kind: "VolumeSnapshot", ns: ns}, members, "data=", "log=")
	_, rest, _ := strings.Cut(getField(t, query{kind: "VolumeSnapshot", ns: ns}, members), "log=")
	ofLog := strings.Fields(rest)[0]
	using(t, ns, "one", "", pvc{name: "one", source: fromSnapshot(ofLog)})
	sh(t, ns, "one", "grep log /data/f")

	out, err := cask("restore", handle(t, ns, ofLog), "--suffix=-2")
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, claim := range []string{"one", "data-2", "log-2"} {
		awaitField(t, 3*time.Minute, theClaim(ns, claim), "{.status.phase}", "Bound")
		status(t, time.Minute, getField(t, theClaim(ns, claim), "{.spec.volumeName}"), "{.status.source.copied}", "true")
	}
	words := strings.Fields(out) // the last is the label of the other objects, which are no members of the group
	kubectl(t, "delete", "volumesnapshots,volumesnapshotcontents", "-A", "--timeout=1m", "-l", words[len(words)-1])

	// The policy may have begun another group, which can be deleted only while its class exists.
	kubectl(t, "-n", ns, "delete", "volumegroupsnapshots", "--all", "--timeout=3m")
	awaitGone(t, deletion, query{kind: "Backup", labels: v1alpha1.LabelStore + "=" + store.name})
}
