//go:build e2e

package e2e

import (
	"flag"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

var recoverVolumes = flag.Int("recover-volumes", 6, "volumes of TestRecoverMany")

// loseObjects deletes Volumes so that their extents stay, as if the cluster's state was lost. Their
// bound PersistentVolumes hold the deletion back until the finalizer is gone.
func loseObjects(t *testing.T, ns string, volumes ...string) {
	t.Helper()
	for _, v := range volumes {
		awaitField(t, 2*time.Minute, theVolume(v), "{.spec.attachment.node}", "")
		awaitWords(t, time.Minute, theVolume(v), "{.status.described}", "claim "+ns+"/")
		startDeletion(t, theVolume(v))
		mergePatch(t, theVolume(v), `{"metadata":{"finalizers":null}}`)
	}
	for _, v := range volumes {
		awaitGone(t, deletion, theVolume(v), volumePods(v))
	}
	kubectl(t, "-n", ns, "delete", "volumesnapshots,pvc", "--all")
	for _, v := range volumes {
		awaitGone(t, deletion, query{kind: "PersistentVolume", name: v}, query{kind: "Snapshot", labels: "cask.storage/volume=" + v})
		awaitText(t, time.Minute, thePool("default"), "{.status.nodes[*].search.unlisted[*].volume}", func(text string) error {
			if n, want := strings.Count(text, v), len(extentFiles(v)); n != want {
				return fmt.Errorf("the pool reports %d of the %d extents of %s", n, want, v)
			}
			return nil
		})
	}
}

func runRecover(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "../../bin/cask", append([]string{"recover", "--yes"}, args...)...).CombinedOutput() // it has its own time limit
	if err != nil {
		t.Fatalf("cask recover %v: %v\n%s", args, err, out)
	}
	return string(out)
}

// TestRecover gets a claim and its snapshot back from the extents alone. At first, an empty claim
// has its name.
func TestRecover(t *testing.T) {
	t.Parallel()
	ns, v := written(t)
	snapshot(t, ns, "before")
	id := handle(t, ns, "before")
	sh(t, ns, "app", "echo later > /data/later; sync -f /data")
	deleteAndWait(t, thePod(ns, "app"))
	loseObjects(t, ns, v)

	claim(t, ns, "no-such-class", "400Mi", "Filesystem")
	out, err := cask("recover", "--yes", ns+"/data")
	if missing := containsWords(out, []string{"Blocked", "another claim has the name"}); err == nil || missing != nil {
		t.Fatalf("with the name taken: %v, %v\n%s", err, missing, out)
	}
	deleteAndWait(t, theClaim(ns, "data"))

	runRecover(t, ns+"/data")
	must(t, containsWords(runRecover(t, v), []string{"Skip"}))
	content := getField(t, query{kind: "VolumeSnapshot", ns: ns, name: "before"}, "{.spec.source.volumeSnapshotContentName}")
	mergePatch(t, query{kind: "VolumeSnapshotContent", name: content}, `{"spec":{"deletionPolicy":"Delete"}}`)
	pod(t, ns, "app", nodes(t)[1], "Filesystem")
	ready(t, ns, "app")
	intact(t, ns)
	sh(t, ns, "app", "grep -q later /data/later")
	awaitWords(t, 2*time.Minute, query{kind: "VolumeSnapshot", ns: ns, name: "before"}, "{.status}", `"readyToUse":true`)
	if got := handle(t, ns, "before"); got != id || volumeOf(t, ns) != v {
		t.Errorf("snapshot %s of volume %s, want %s", got, volumeOf(t, ns), id)
	}
	healthy(t, v)
}

// TestRecoverMany prints how long the recovery of -recover-volumes volumes takes.
func TestRecoverMany(t *testing.T) {
	long(t)
	ns := namespace(t)
	class(t, ns, nil)
	claims := make([]pvc, *recoverVolumes)
	for i := range claims {
		claims[i] = pvc{name: fmt.Sprint("c", i), size: "16Mi", mode: "Block"}
	}
	// inPods runs a script on each claim, in a few pods at a time.
	inPods := func(script string) (outputs []string) {
		for some := range slices.Chunk(claims, 5) {
			for _, c := range some {
				createPodUsing(t, ns, c.name, "", c)
			}
			for _, c := range some {
				ready(t, ns, c.name)
				outputs = append(outputs, sh(t, ns, c.name, script))
				startDeletion(t, thePod(ns, c.name))
			}
		}
		awaitGone(t, deletion, query{kind: "Pod", ns: ns})
		return outputs
	}
	const sum = "dd if=/dev/data iflag=direct bs=1M status=none | md5sum"
	want := inPods("dd if=/dev/urandom of=/dev/data bs=1M count=2 conv=fsync status=none; " + sum)
	volumes := strings.Fields(getField(t, query{kind: "PersistentVolumeClaim", ns: ns}, "{.items[*].spec.volumeName}"))
	loseObjects(t, ns, volumes...)

	start := time.Now()
	runRecover(t, volumes...)
	t.Logf("%d volumes serve again after %s", len(volumes), time.Since(start).Round(time.Second))
	if got := inPods(sum); !slices.Equal(got, want) {
		t.Errorf("read %v, written %v", got, want)
	}
}

// TestRevive continues with one of three replicas, and gets the other two back as new ones.
func TestRevive(t *testing.T) {
	long(t)
	t.Parallel()
	ns, v := written(t)
	healthy(t, v)
	snapshot(t, ns, "before")
	deleteAndWait(t, thePod(ns, "app"))
	awaitField(t, time.Minute, theVolume(v), "{.spec.attachment.node}", "")
	for _, id := range []string{"r1", "r2"} {
		node := getField(t, theVolume(v), `{.status.replicas[?(@.id=="`+id+`")].node}`)
		file, number := "/var/lib/cask/pool/extents/"+v+"-"+id, int(node[len(node)-1]-'0')
		t.Cleanup(func() { onNode(t, number, "sh", "-c", "rm -f "+file+".*") })
		onNode(t, number, "rm", file+".img")
		forceDeletePods(t, volumePods(v, "cask.storage/replica="+id))
		awaitWords(t, 90*time.Second, theVolume(v), `{.status.replicas[?(@.id=="`+id+`")]}`, "Failed", "ExtentMissing")
	}
	pluginSays(t, ns, "explain data", "kubectl cask recover "+v+" --accept-loss")
	if out, err := cask("recover", "--yes", v); err == nil {
		t.Fatalf("it is revived without --accept-loss:\n%s", out)
	}
	runRecover(t, v, "--accept-loss")
	pod(t, ns, "app", "", "Filesystem")
	ready(t, ns, "app")
	intact(t, ns)
	awaitField(t, 3*time.Minute, theVolume(v), "{.status.voters[*]}", "r0 r3 r4")
	awaitGone(t, time.Minute, volumePods(v, "cask.storage/replica=r1"))
	awaitField(t, time.Minute, query{kind: "Snapshot", labels: "cask.storage/volume=" + v}, `{.items[*].status.conditions[?(@.type=="Ready")].status}`, "True")
}
