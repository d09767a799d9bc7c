//go:build e2e

package e2e

import (
	"testing"
	"time"
)

// caskSays runs the kubectl plugin once. It must succeed or fail as wanted, and print these words.
func caskSays(t *testing.T, succeeds bool, args []string, words ...string) {
	t.Helper()
	out, err := cask(args...)
	if missing := containsWords(out, words); missing != nil || (err == nil) != succeeds {
		t.Fatalf("cask %v: %v, %v\n%s", args, err, missing, out)
	}
}

func awaitInBin(t *testing.T, v string) {
	t.Helper()
	awaitField(t, deletion, theVolume(v), `{.status.conditions[?(@.type=="Deleting")].reason}`, "InRecycleBin")
}

// TestUndelete: a deleted claim comes back with its data and its labels, and goes when its time ends.
func TestUndelete(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	class(t, ns, map[string]string{"replicas": "1", "keepDeleted": "1d", "sleepAfter": "never"})
	using(t, ns, "app", "", pvc{name: "data", size: "64Mi"})
	v := volumeOf(t, ns)
	t.Cleanup(func() { startDeletion(t, theVolume(v)) })
	sh(t, ns, "app", "echo kept > /data/f; sync -f /data")
	deleteAndWait(t, thePod(ns, "app"), theClaim(ns, "data"))
	awaitInBin(t, v)
	asleep(t, v)
	caskSays(t, true, []string{"undelete", "-n", ns}, ns+"/data", v, "in 23h")
	caskSays(t, true, []string{"explain", ns + "/data"}, "recycle bin", "undelete")
	caskSays(t, false, []string{"purge", ns + "/data"}, "--yes")

	caskSays(t, true, []string{"undelete", ns + "/data"}, "is bound to volume "+v)
	awaitField(t, time.Second, theClaim(ns, "data"), "{.status.phase} {.metadata.labels.copy}", "Bound false")
	pod(t, ns, "app", "", "Filesystem")
	ready(t, ns, "app")
	sh(t, ns, "app", "grep kept /data/f")

	mergePatch(t, theVolume(v), `{"spec":{"keepDeleted":"2s"}}`)
	startDeletion(t, thePod(ns, "app"), theClaim(ns, "data"))
	awaitGone(t, deletion, theVolume(v))
}

// TestUndeleteUnderAnotherName: the name is taken, and the deleted claim has a snapshot.
func TestUndeleteUnderAnotherName(t *testing.T) {
	long(t)
	t.Parallel()
	ns := namespace(t)
	class(t, ns, map[string]string{"replicas": "1", "keepDeleted": "1d"})
	using(t, ns, "app", "", pvc{name: "data", size: "16Mi", mode: "Block"})
	first := volumeOf(t, ns)
	t.Cleanup(func() { startDeletion(t, theVolume(first)) })
	sum := sh(t, ns, "app", "dd if=/dev/urandom of=/dev/data bs=1M count=1 oflag=direct; md5sum < /dev/data")
	snapshot(t, ns, "one")
	deleteAndWait(t, thePod(ns, "app"), theClaim(ns, "data"))
	awaitInBin(t, first)

	using(t, ns, "restored", "", pvc{name: "data", size: "16Mi", mode: "Block", source: fromSnapshot("one")})
	second := volumeOf(t, ns)
	t.Cleanup(func() { startDeletion(t, theVolume(second)) })
	if got := sh(t, ns, "restored", "md5sum < /dev/data"); got != sum {
		t.Errorf("the snapshot of the deleted claim has %s, want %s", got, sum)
	}
	caskSays(t, false, []string{"undelete", ns + "/data"}, "another claim has that name", "--as")
	caskSays(t, true, []string{"undelete", first, "--as", "Old"}, ns+"/old", "Retain")
	mergePatch(t, query{kind: "PersistentVolume", name: first}, `{"spec":{"persistentVolumeReclaimPolicy":"Delete"}}`)

	deleteAndWait(t, thePod(ns, "restored"), theClaim(ns, "data"), theClaim(ns, "old"))
	awaitInBin(t, first)
	awaitInBin(t, second)
	caskSays(t, true, []string{"purge", "--all", "-n", ns, "--yes"}, first, second, "until its snapshots are deleted")
	caskSays(t, false, []string{"undelete", first}, "has no volume")
	deleteAndWait(t, query{kind: "VolumeSnapshot", ns: ns, name: "one"})
	awaitGone(t, deletion, theVolume(first), theVolume(second))
}
