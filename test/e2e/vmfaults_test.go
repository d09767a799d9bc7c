//go:build e2e && vm

package e2e

import (
	"errors"
	"flag"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

var powerCuts = flag.Int("power-cuts", 1, "how often TestVMPowerCuts cuts the power")

// TestVMFencedNodeReturns: the node loses its network under writes, and its volumes go to another
// node. When it returns, its blocked processes end and its kubelet unmounts, without a reboot.
func TestVMFencedNodeReturns(t *testing.T) {
	v, ns := theVM(t), bothPaths(t, nil)
	startApp(t, ns, v, pvc{})
	l := &ledger{ns: ns}
	l.start(t, "app")
	v.lab(t, "node-partition")
	l.abandon()
	startDeletion(t, thePod(ns, "app")) // it has no controller, so Cask would leave it
	awaitGone(t, vmPatience, thePod(ns, "app"))
	startApp(t, ns, nodes(t)[0], pvc{})
	l.check(t, "app")
	l.start(t, "app")

	v.lab(t, "node-heal")
	start := time.Now()
	v.await(t, "! pgrep -a perl")
	v.awaitNoVolume(t)
	t.Logf("the node had let go of the volumes %v after its return", time.Since(start).Round(time.Second))
	l.progress(t, 20)
	l.stop(t, "app")
	moveApp(t, ns, v, pvc{})
	l.check(t, "app")
}

// TestVMShutdown: systemctl poweroff writes the page cache to the volumes, and the node gets off.
// The volume in user space also has its target and its only replica there, so all kinds of pods must outlive the application.
func TestVMShutdown(t *testing.T) {
	v := theVM(t)
	ns := bothPaths(t, v.localPool(t))
	startApp(t, ns, nodes(t)[0], pvc{}) // formats faster
	deleteAndWait(t, thePod(ns, "app"))
	v.takeTarget(t, appVolumes(t, ns)[1])
	startApp(t, ns, v, pvc{})
	v.stopWriteback(t)
	sh(t, ns, "app", "seq 300000 | tee /data/f > /log/f")
	v.shutDown(t)
	moveApp(t, ns, nodes(t)[0], pvc{})
	sh(t, ns, "app", "seq 300000 | cmp - /data/f; seq 300000 | cmp - /log/f")
}

// shutDown has systemd switch the node off, and then starts it again.
func (v vm) shutDown(t *testing.T) {
	t.Helper()
	before, start := len(v.console(t)), time.Now()
	v.sh(t, "systemctl poweroff")
	eventually(t, vmPatience, func() error {
		if !strings.Contains(v.console(t)[before:], "reboot: Power down") {
			return errors.New("the node is still on")
		}
		return nil
	})
	if strings.Contains(v.console(t)[before:], "hung_task_timeout_secs") {
		t.Error("a process has hung for two minutes in the shutdown")
	}
	t.Logf("the node was off after %v", time.Since(start).Round(time.Second))
	v.lab(t, "node-kill") // QEMU may not have ended yet
	v.lab(t, "node-up")
}

// takeTarget moves the target of a volume to the node.
func (v vm) takeTarget(t *testing.T, volume string) {
	t.Helper()
	defer cordonOthers(t, string(v))()
	targets := volumePods(volume, "cask.storage/role=target")
	forceDeletePods(t, targets)
	awaitField(t, vmPatience, targets, "{.items[*].spec.nodeName} {.items[*].status.containerStatuses[0].ready}", string(v)+" true")
}

// TestVMPowerCutUnderPod: the node of the application loses power under writes. The pod goes on
// elsewhere, and can return to the node, which still has the state files of its attachments.
func TestVMPowerCutUnderPod(t *testing.T) {
	v, ns := theVM(t), bothPaths(t, nil)
	startApp(t, ns, v, pvc{})
	v.sh(t, "sync")
	l := &ledger{ns: ns}
	l.start(t, "app")
	v.cutPower(t, l)
	startDeletion(t, thePod(ns, "app")) // it has no controller, so Cask would leave it
	awaitGone(t, vmPatience, thePod(ns, "app"))
	startApp(t, ns, nodes(t)[0], pvc{})
	l.check(t, "app")
	v.restorePower(t)
	moveApp(t, ns, v, pvc{})
	l.check(t, "app")
}

// TestVMPowerCuts cuts the power of the node that has the only replica of a volume, under writes.
// So no other copy can make up for a flush that did not reach the disk. Writes that were not
// flushed are lost, so the pod gets I/O errors. It restarts on a node that has cached nothing.
func TestVMPowerCuts(t *testing.T) {
	v := theVM(t)
	ns := bothPaths(t, v.localPool(t))
	startApp(t, ns, nodes(t)[0], pvc{})
	l := &ledger{ns: ns}
	for round := 1; round <= *powerCuts; round++ {
		start := time.Now()
		l.start(t, "app")
		v.cutPower(t, l)
		v.restorePower(t)
		awaitCondition(t, vmPatience, theVolume(appVolumes(t, ns)[1]), "Serving")
		moveApp(t, ns, nodes(t)[round%2], pvc{})
		l.check(t, "app")
		t.Logf("power cut %d: all of 2 × %d flushed records are there, after %v", round, l.flushed.Load(), time.Since(start).Round(time.Second))
	}
}

// cutPower switches the node off at a random record, with a file that is only in its page cache.
func (v vm) cutPower(t *testing.T, l *ledger) {
	t.Helper()
	l.progress(t, 1+rand.Int64N(20))
	v.sh(t, "rm -f /canary; sync /; echo cached >> /canary")
	v.lab(t, "node-kill")
	l.abandon()
}

// restorePower fails if the cut was too kind.
func (v vm) restorePower(t *testing.T) {
	t.Helper()
	v.lab(t, "node-up")
	v.await(t, "true")
	v.sh(t, "! grep -s cached /canary")
}
