//go:build e2e && upgrade

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// bystanders are what a cluster has besides the database, as far as the earlier release can
// create it. Each pod has a file /data/f, with a checksum that the test remembers.
type bystanders struct {
	ns           string
	node         string            // of the pods; the database is on another
	sums         map[string]string // by pod
	snapshotted  string            // checksum of the file in the snapshot; empty without one
	cloneVolume  string
	diskLocation string
	unusedSum    string // checksum of the file on the claim that no pod uses
}

const (
	fillFile   = "head -c 20M /dev/urandom >/data/f; sync -f /data; "
	sumFile    = "dd if=/data/f iflag=direct bs=1M status=none | md5sum"
	whereIsIt  = "{.status.replicas[*].pool} {.status.replicas[*].disk}"
	linkedName = "-linked" // ends the name of the class whose clones never finish
)

func createBystanders(t *testing.T, release string) bystanders {
	t.Helper()
	if !isV010(release) {
		diskPool(t, "disks", "File") // first, so that it is deleted after its volume
	}
	taken := databaseNode(t)
	b := bystanders{ns: namespace(t), sums: map[string]string{}}
	b.node = slices.DeleteFunc(nodes(t), func(n string) bool { return n == taken })[0]
	class(t, b.ns, single)
	using(t, b.ns, "app", b.node, pvc{name: "data"})
	b.sums["app"] = sh(t, b.ns, "app", fillFile+sumFile)
	class(t, b.ns+"-unused", nil)
	b.unusedSum = b.visitUnused(t, fillFile+sumFile)
	if isV010(release) {
		return b
	}
	snapshot(t, b.ns, "before")
	b.snapshotted = b.sums["app"]
	b.sums["app"] = sh(t, b.ns, "app", fillFile+sumFile)

	// The clone has one block of its own in the file, and reads the rest from the snapshot.
	class(t, b.ns+linkedName, map[string]string{"replicas": "1", "clone": "linked"})
	using(t, b.ns, "clone", taken, pvc{name: "clone", class: b.ns + linkedName, source: fromSnapshot("before")})
	b.sums["clone"] = sh(t, b.ns, "clone", "dd if=/dev/urandom of=/data/f bs=4k seek=100 count=1 conv=notrunc,fsync status=none; "+sumFile)
	b.cloneVolume = getField(t, theClaim(b.ns, "clone"), "{.spec.volumeName}")

	class(t, b.ns+"-disks", map[string]string{"replicas": "1", "pool": "disks"})
	using(t, b.ns, "disk", taken, pvc{name: "disk", class: b.ns + "-disks"})
	b.sums["disk"] = sh(t, b.ns, "disk", fillFile+sumFile)
	b.diskLocation = b.locateDiskVolume(t)

	kubectl(t, "-n", b.ns, "label", "pvc", "data", "scheduled=true")
	apply(t, fmt.Sprintf("{apiVersion: cask.storage/v1alpha1, kind: ProtectionPolicy, metadata: {name: often, namespace: %s}, "+
		"spec: {selector: {matchLabels: {scheduled: 'true'}}, keep: {last: 1}, schedule: '* * * * *'}}", b.ns))
	return b
}

// visitUnused runs a script on a volume that has no pod otherwise.
func (b bystanders) visitUnused(t *testing.T, script string) string {
	t.Helper()
	using(t, b.ns, "visitor", b.node, pvc{name: "unused", class: b.ns + "-unused"})
	defer deleteAndWait(t, thePod(b.ns, "visitor"))
	return sh(t, b.ns, "visitor", script)
}

// putUnusedToSleep is for after an upgrade, which must not do that by itself.
func (b bystanders) putUnusedToSleep(t *testing.T) {
	t.Helper()
	v := getField(t, theClaim(b.ns, "unused"), "{.spec.volumeName}")
	status(t, time.Minute, v, "{.status.state}{.spec.sleepAfter}", "Healthy")
	patch(t, v, `{"sleepAfter":"10s"}`)
	asleep(t, v)
}

// checkUnused is for after a step back: the earlier release must start a volume that slept.
func (b bystanders) checkUnused(t *testing.T) {
	t.Helper()
	if got := b.visitUnused(t, sumFile); got != b.unusedSum {
		t.Errorf("the file of the volume that slept has checksum %s, want %s", got, b.unusedSum)
	}
}

func (b bystanders) locateDiskVolume(t *testing.T) string {
	t.Helper()
	return getField(t, theVolume(getField(t, theClaim(b.ns, "disk"), "{.spec.volumeName}")), whereIsIt)
}

// startWriter writes to the application's volume until end, which fails after any I/O error.
func (b bystanders) startWriter(t *testing.T) (end func() time.Duration) {
	t.Helper()
	sh(t, b.ns, "app", "rm -f /data/stop /data/log")
	return writer(t, b.ns, "app")
}

// restartApp detaches the application's volume, and attaches it again on the same node.
func (b bystanders) restartApp(t *testing.T) {
	t.Helper()
	b.stopApp(t)
	b.startApp(t)
}

func (b bystanders) stopApp(t *testing.T) {
	t.Helper()
	deleteAndWait(t, thePod(b.ns, "app"))
	awaitField(t, deletion, theVolume(volumeOf(t, b.ns)), "{.spec.attachment}", "")
}

func (b bystanders) startApp(t *testing.T) {
	t.Helper()
	pod(t, b.ns, "app", b.node, "Filesystem")
	ready(t, b.ns, "app")
	b.checkFile(t, "app", b.sums["app"])
}

func (b bystanders) checkFile(t *testing.T, pod, want string) {
	t.Helper()
	if got := sh(t, b.ns, pod, sumFile); got != want {
		t.Errorf("the file of pod %s has checksum %s, want %s", pod, got, want)
	}
}

// check reads every volume and the snapshot, and waits for the schedule's next snapshot.
func (b bystanders) check(t *testing.T) {
	t.Helper()
	for pod, sum := range b.sums {
		b.checkFile(t, pod, sum)
	}
	if b.snapshotted == "" {
		return
	}
	const lastGood = "{.status.claims[0].lastGood}"
	policy := query{kind: "ProtectionPolicy", ns: b.ns, name: "often"}
	seen := getField(t, policy, lastGood)

	if source := getField(t, theVolume(b.cloneVolume), "{.status.source}"); source == "" || strings.Contains(source, `"copied":true`) {
		t.Errorf("the clone no longer reads from its source: %q", source)
	}
	awaitCondition(t, time.Minute, thePool("disks"), "Ready")
	if got := b.locateDiskVolume(t); got != b.diskLocation {
		t.Errorf("the volume on disks is in %q, was in %q", got, b.diskLocation)
	}
	using(t, b.ns, "restored", b.node, pvc{name: "restored", source: fromSnapshot("before")})
	b.checkFile(t, "restored", b.snapshotted)
	restored := getField(t, theClaim(b.ns, "restored"), "{.spec.volumeName}")
	deleteAndWait(t, thePod(b.ns, "restored"), theClaim(b.ns, "restored"))
	awaitGone(t, deletion, theVolume(restored))

	awaitText(t, 4*time.Minute, policy, lastGood, func(name string) error {
		if name == seen || name == "" {
			return fmt.Errorf("the schedule has taken no snapshot after %q", seen)
		}
		return nil
	})
}
