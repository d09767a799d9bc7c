//go:build e2e

package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"
)

// pvc describes a claim. Only the name is needed.
type pvc struct{ name, class, size, access, mode, source string }

func (c pvc) in(ns string) string {
	return fmt.Sprintf("{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: %s, namespace: %s, labels: {copy: '%t'}}, spec: {storageClassName: %s, "+
		"accessModes: [%s], volumeMode: %s, resources: {requests: {storage: %s}}, dataSource: %s}}\n---\n", c.name, ns, c.source != "", cmp.Or(c.class, ns),
		cmp.Or(c.access, "ReadWriteOnce"), cmp.Or(c.mode, "Filesystem"), cmp.Or(c.size, "400Mi"), cmp.Or(c.source, "null"))
}

// using calls createPodUsing, and waits for the pod.
func using(t *testing.T, ns, name, node string, claims ...pvc) {
	t.Helper()
	createPodUsing(t, ns, name, node, claims...)
	ready(t, ns, name)
}

// createPodUsing makes claims, and a pod that has the first at /data and the second at /log. A raw
// block volume is at /dev/data or /dev/log.
func createPodUsing(t *testing.T, ns, name, node string, claims ...pvc) {
	t.Helper()
	var objects, volumes, mounts, devices string
	for i, c := range claims {
		at := []string{"data", "log"}[i]
		objects += c.in(ns)
		volumes += fmt.Sprintf("{name: %s, persistentVolumeClaim: {claimName: %s}},", at, c.name)
		if c.mode == "Block" {
			devices += fmt.Sprintf("{name: %s, devicePath: /dev/%[1]s},", at)
		} else {
			mounts += fmt.Sprintf("{name: %s, mountPath: /%[1]s},", at)
		}
	}
	apply(t, objects+fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: %s}, spec: {nodeName: %q, terminationGracePeriodSeconds: 0, volumes: [%s], "+
		"containers: [{name: c, image: %q, imagePullPolicy: IfNotPresent, command: [sleep, infinity], securityContext: {runAsUser: 0}, volumeMounts: [%s], volumeDevices: [%s]}]}}",
		name, ns, node, volumes, image, mounts, devices))
}

// single is for volumes whose replicas do not matter.
var single = map[string]string{"replicas": "1"}

func fromSnapshot(name string) string {
	return "{apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: " + name + "}"
}

// The requests for a snapshot of the claim data, and for a group of all claims that are no copies.
// Both need a name, a namespace and a class.
const (
	oneSnapshot = "{apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshot, metadata: {name: %s, namespace: %s}, " +
		"spec: {volumeSnapshotClassName: %s, source: {persistentVolumeClaimName: data}}}"
	oneGroup = "{apiVersion: groupsnapshot.storage.k8s.io/v1, kind: VolumeGroupSnapshot, metadata: {name: %s, namespace: %s}, " +
		"spec: {volumeGroupSnapshotClassName: %s, source: {selector: {matchLabels: {copy: 'false'}}}}}"
)

// take applies such a request, and waits until it is ready.
func take(t *testing.T, request string) {
	t.Helper()
	for _, q := range apply(t, request) {
		awaitWords(t, 280*time.Second, q, "{.status}", `"readyToUse":true`)
	}
}

func snapshot(t *testing.T, ns, name string) {
	t.Helper()
	take(t, fmt.Sprintf(oneSnapshot, name, ns, "cask"))
}

// unfrozen names the classes of snapshots and groups that freeze nothing.
func unfrozen(t *testing.T) string {
	t.Helper()
	for _, kind := range []string{"snapshot.storage.k8s.io/v1, kind: VolumeSnapshotClass", "groupsnapshot.storage.k8s.io/v1, kind: VolumeGroupSnapshotClass"} {
		apply(t, "{apiVersion: "+kind+", metadata: {name: unfrozen}, driver: csi.cask.storage, deletionPolicy: Delete, parameters: {freeze: 'false'}}")
	}
	return "unfrozen"
}

// pluginSays runs the kubectl plugin, and waits until it prints all these words.
func pluginSays(t *testing.T, ns, command string, words ...string) {
	t.Helper()
	must(t, poll(time.Minute, time.Second, func() error {
		out, err := cask(append(strings.Fields(command), "-n", ns)...)
		if missing := containsWords(out, words); missing != nil {
			return fmt.Errorf("cask %s: %w", command, errors.Join(err, missing))
		}
		return nil
	}))
}

// TestSnapshots takes a snapshot under a running pod, and restores it to a larger volume that
// is usable at once. The snapshot survives its claim. A clone of the restored volume has what
// was written there. When the snapshot is deleted, everything is copied, and then the first
// volume goes, too.
func TestSnapshots(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	class(t, ns, map[string]string{"csi.storage.k8s.io/fstype": "xfs"})
	claim(t, ns, ns, "400Mi", "Filesystem")
	pod(t, ns, "app", nodes(t)[0], "Filesystem")
	ready(t, ns, "app")
	first := volumeOf(t, ns)
	sh(t, ns, "app", "head -c 30000000 /dev/urandom > /data/f; md5sum < /data/f > /data/sum; sync -f /data")

	snapshot(t, ns, "one")
	sh(t, ns, "app", "head -c 30000000 /dev/urandom > /data/f; rm /data/sum; sync -f /data")

	start := time.Now()
	using(t, ns, "restored", "", pvc{name: "restored", size: "600Mi", source: fromSnapshot("one")})
	t.Logf("the restored volume was usable after %v", time.Since(start).Round(100*time.Millisecond))
	const check = "md5sum < /data/f | cmp - /data/sum; "
	sh(t, ns, "restored", check+"test $(stat -f -c %b /data) -gt 130000; echo more > /data/more; sync -f /data")

	startDeletion(t, thePod(ns, "app"), theClaim(ns, "data"))
	awaitGone(t, deletion, query{kind: "PersistentVolume", name: first})
	awaitWords(t, time.Minute, theVolume(first), "{.status}", "HasSnapshots")

	using(t, ns, "clone", "", pvc{name: "clone", size: "600Mi", source: "{kind: PersistentVolumeClaim, name: restored}"}) // this copies restored first
	sh(t, ns, "clone", check+"grep more /data/more; rm /data/more")
	temporary := "clone-" + getField(t, theClaim(ns, "clone"), "{.spec.volumeName}")
	startDeletion(t, thePod(ns, "clone"), theClaim(ns, "clone"))
	awaitGone(t, deletion, theClaim(ns, "clone"), query{kind: "Snapshot", name: temporary})

	deleteAndWait(t, query{kind: "VolumeSnapshot", ns: ns, name: "one"})
	awaitGone(t, deletion, theVolume(first))
	sh(t, ns, "restored", check+"grep more /data/more")
	status(t, time.Minute, getField(t, theClaim(ns, "restored"), "{.spec.volumeName}"), "{.status.source.copied}", "true")
	if out := getField(t, query{kind: "Snapshot"}, "{.items[*].spec.volume}"); strings.Contains(out, first) {
		t.Errorf("there are still snapshots of %s: %s", first, out)
	}
}

// TestRollback: a frozen snapshot has what was never synced. Two nodes read it at once, and the
// volume goes back to it when no pod uses it.
func TestRollback(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	class(t, ns, single)
	using(t, ns, "app", "", pvc{name: "data"})
	sh(t, ns, "app", "echo old > /data/f")
	snapshot(t, ns, "one")
	pluginSays(t, ns, "snapshots data", ns+"/one", "true")
	sh(t, ns, "app", "echo new > /data/f; head -c 9000000 /dev/urandom > /data/more")
	pluginSays(t, ns, "rollback data one", "--yes")
	pluginSays(t, ns, "rollback data one --yes", "in use")
	deleteAndWait(t, thePod(ns, "app"))
	for _, node := range nodes(t)[:2] {
		using(t, ns, node, node, pvc{name: "shared", access: "ReadOnlyMany", source: fromSnapshot("one")})
		sh(t, ns, node, "grep old /data/f; ! touch /data/g")
	}
	pluginSays(t, ns, "explain shared", "400 MiB of 400 MiB are still read", "linked")
	pluginSays(t, ns, "rollback data one --yes", "has the content")
	using(t, ns, "again", "", pvc{name: "data"})
	sh(t, ns, "again", "grep old /data/f; test ! -e /data/more")
}

// TestPolicy: policies take snapshots and groups, and keep as many as they should. The snapshots
// survive their policy.
func TestPolicy(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	class(t, ns, single)
	apply(t, pvc{name: "data"}.in(ns))
	for name, spec := range map[string]string{"each": "schedule: '* * * * *'", "all": "schedule: '* * * * *', together: true", "never": "schedule: '0 0 31 2 *'"} {
		apply(t, fmt.Sprintf("{apiVersion: cask.storage/v1alpha1, kind: ProtectionPolicy, metadata: {name: %s, namespace: %s}, "+
			"spec: {selector: {matchLabels: {copy: 'false'}}, keep: {last: 1}, %s}}", name, ns, spec))
	}
	policy := func(name string) query { return query{kind: "ProtectionPolicy", ns: ns, name: name} }
	awaitWords(t, time.Minute, policy("never"), "{.status}", "never matches")
	kinds := map[string]string{"each": "VolumeSnapshot", "all": "VolumeGroupSnapshot"}
	var first []query
	for name, kind := range kinds {
		const lastGood = "{.status.claims[0].lastGood}"
		awaitWords(t, 4*time.Minute, policy(name), lastGood, name+"-")
		first = append(first, query{kind: kind, ns: ns, name: getField(t, policy(name), lastGood)})
	}
	awaitGone(t, 4*time.Minute, first...)
	deleteAndWait(t, policy("each"), policy("all"), policy("never"))
	for name, kind := range kinds {
		awaitWords(t, time.Minute, query{kind: kind, ns: ns}, "{.items[*].metadata.name}", name+"-")
	}
}

// TestSnapshotWithoutRoom: a pool that has promised all its space refuses a snapshot, and the volume
// goes on. The snapshot is taken when the pool may promise more.
func TestSnapshotWithoutRoom(t *testing.T) {
	long(t)
	var disk syscall.Statfs_t
	must(t, syscall.Statfs(labDir, &disk))
	if disk.Bavail*10 > disk.Blocks*9 {
		t.Skip("the disk is nearly empty: even the largest reserve leaves room")
	}
	ns := namespace(t)
	class(t, ns, single)
	using(t, ns, "app", "", pvc{name: "data"})
	reserve := func(percent string) {
		kubectl(t, "patch", "storagepool", "default", "--type=merge", "-p", fmt.Sprintf(`{"spec":{"reservePercent":%s}}`, percent))
	}
	usual := kubectl(t, "get", "storagepool", "default", "-o", "jsonpath={.spec.reservePercent}")
	defer reserve(usual)
	reserve("90")
	awaitField(t, time.Minute, thePool("default"), "{.status.available}", "0")
	request := fmt.Sprintf(oneSnapshot, "one", ns, "cask")
	apply(t, request)
	awaitWords(t, time.Minute, query{kind: "VolumeSnapshot", ns: ns, name: "one"}, "{.status.error.message}", "NoRoom")
	t.Log(kubectl(t, "-n", ns, "get", "volumesnapshot", "one", "-o", "jsonpath={.status.error.message}"))
	sh(t, ns, "app", "echo on > /data/f; sync -f /data")
	reserve(usual)
	take(t, request)
}
