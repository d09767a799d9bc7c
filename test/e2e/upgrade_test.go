//go:build e2e && upgrade

package e2e

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"
)

var (
	upgradeTo     = flag.String("upgrade-to", "", "image tag that TestUpgrade upgrades Cask to")
	upgradeFrom   = flag.String("upgrade-from", "", "manifest of the earlier release, to which TestUpgrade goes back; its images have the tag dev")
	upgradeRounds = flag.Int("upgrade-rounds", 1, "how often TestUpgrade upgrades and goes back")
)

// The longest pauses between two commits. On the way back the target of the earlier
// release starts, which has its own pace.
const (
	wantUpgradePause = 5 * time.Second
	wantReturnPause  = 10 * time.Second
)

// TestUpgrade upgrades an earlier release of Cask while the example database works, and
// goes back to it. The database runs in the same container all the time, so its volume stays
// in the attach pod of the earlier release.
func TestUpgrade(t *testing.T) {
	if *upgradeTo == "" {
		t.Fatal("no -upgrade-to: run make upgrade, which starts a cluster with an earlier release")
	}
	next := strings.NewReplacer(":dev", ":"+*upgradeTo, "--image-tag=dev", "--image-tag="+*upgradeTo).Replace(file(t, "../../deploy/cask-operator.yaml"))
	earlier := file(t, *upgradeFrom)
	others := createBystanders(t, earlier)
	load(t)
	var summary strings.Builder
	defer func() { t.Logf("the longest pauses between two commits:\n%s", &summary) }()
	for round := 1; round <= *upgradeRounds; round++ {
		pause := change(t, others, fmt.Sprint("upgrade ", round), wantUpgradePause, func() { upgrade(t, next) })
		fmt.Fprintf(&summary, "round %d: upgrade %.1f s", round, pause.Seconds())
		checkAttachPods(t, others)
		others.check(t)
		others.putUnusedToSleep(t)

		pause = change(t, others, fmt.Sprint("step back ", round), wantReturnPause, func() { stepBack(t, earlier) })
		fmt.Fprintf(&summary, ", step back %.1f s\n", pause.Seconds())
		others.checkUnused(t)
		others.restartApp(t)
		others.check(t)
		nothingLost(t)
	}
	restoreAttachPods(t, others)
	nothingLost(t)
}

func upgrade(t *testing.T, manifest string) {
	t.Helper()
	applyRelease(t, manifest)
	awaitRelease(t, *upgradeTo)
	awaitCondition(t, 5*time.Minute, theVolume(databaseVolume(t)), "PeersAuthenticated")
}

// stepBack follows docs/install.md.
func stepBack(t *testing.T, manifest string) {
	t.Helper()
	applyRelease(t, manifest)
	if isV010(manifest) {
		runDocumented(t, "peer.required")
	}
	runDocumented(t, "role=drain-guard")
	awaitRelease(t, "dev")
	awaitGone(t, deletion, query{kind: "Pod", ns: "cask-system", labels: "cask.storage/role=drain-guard"})
}

func isV010(manifest string) bool { return !strings.Contains(manifest, "snapshots.cask.storage") }

func applyRelease(t *testing.T, manifest string) {
	t.Helper()
	_, err := try(manifest, "apply", "-f", "-")
	must(t, err)
}

func file(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// change replaces Cask while the database and another application write. It returns the longest
// pause between two commits, and prints what happened during it.
func change(t *testing.T, others bystanders, name string, want time.Duration, replace func()) time.Duration {
	t.Helper()
	const container = "{.metadata.uid} {.status.containerStatuses[0].containerID}"
	before, v := getField(t, databasePod, container), databaseVolume(t)
	endWriter, events := others.startWriter(t), recordTimeline(t, v)
	start := time.Now()
	replace()
	whole(t, v, 100*time.Second)
	progress(t, 60*time.Second, 100)
	endWriter()
	from, to := longestPause(t, start)
	t.Logf("%s took %v; the longest pause between two commits was %v, %v after the begin:\n%s",
		name, time.Since(start).Round(time.Second), to.Sub(from), from.Sub(start).Round(time.Second), events.end(t, from, to))
	if to.Sub(from) > want {
		t.Errorf("%s: commits paused for %v, want at most %v", name, to.Sub(from), want)
	}
	if after := getField(t, databasePod, container); after != before {
		t.Errorf("%s: the database runs in %s, was in %s", name, after, before)
	}
	return to.Sub(from)
}

// awaitRelease waits until the node plugins and the pods of all volumes have images with a tag.
func awaitRelease(t *testing.T, tag string) {
	t.Helper()
	for _, labels := range []string{"cask.storage/volume", "app.kubernetes.io/component=cask-csi-node"} {
		pods := query{kind: "Pod", ns: "cask-system", labels: labels}
		must(t, poll(10*time.Minute, time.Second, func() error {
			images, err := pods.read("{.items[*].spec.containers[*].image}")
			for image := range strings.FieldsSeq(images) {
				if !strings.HasSuffix(image, ":"+tag) {
					return fmt.Errorf("%s still runs", image)
				}
			}
			return err
		}))
	}
}

var shellBlocks = regexp.MustCompile("(?s)```sh\n(.*?)```")

// runDocumented runs the block of commands in docs/install.md that has a word. env sets its variables.
func runDocumented(t *testing.T, word string, env ...string) {
	t.Helper()
	for _, block := range shellBlocks.FindAllStringSubmatch(file(t, "../../docs/install.md"), -1) {
		if !strings.Contains(block[1], word) {
			continue
		}
		cmd := exec.CommandContext(t.Context(), "bash", "-ec", block[1])
		cmd.Env = append(os.Environ(), env...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", block[1], err, out)
		}
		return
	}
	t.Fatalf("docs/install.md has no commands with %q", word)
}
