//go:build e2e && vm

package e2e

import (
	"errors"
	"flag"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"time"
)

var powerCuts = flag.Int("power-cuts", 2, "how often TestVMPowerCuts cuts the power")

// TestVMFencedNodeReturns: the node loses its network under writes, and its volumes go to another
// node. When it returns, its blocked processes end and its kubelet unmounts, without a reboot.
func TestVMFencedNodeReturns(t *testing.T) {
	v, ns := theVM(t), bothPaths(t, nil)
	startApp(t, ns, v, pvc{})
	l := &ledger{ns: ns}
	l.start(t, "app")
	v.lab(t, "node-partition")
	l.abandon()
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

var ioErrors = regexp.MustCompile(`.*(I/O error|EXT4-fs error|Aborting journal|blocked for more than).*`)

// TestVMShutdown: systemctl poweroff writes the page cache to the volumes, and the node gets off.
// The volume in user space also has its only replica there, so all kinds of pods must outlive the application.
func TestVMShutdown(t *testing.T) {
	v := theVM(t)
	ns := bothPaths(t, v.localPool(t))
	startApp(t, ns, v, pvc{})
	v.stopWriteback(t)
	sh(t, ns, "app", "seq 300000 | tee /data/f > /log/f")
	before, start := len(v.console(t)), time.Now()
	v.sh(t, "systemctl poweroff")
	eventually(t, vmPatience, func() error {
		if !strings.Contains(v.console(t)[before:], "reboot: Power down") {
			return errors.New("the node is still on")
		}
		return nil
	})
	t.Logf("the node was off after %v", time.Since(start).Round(time.Second))
	if lines := ioErrors.FindAllString(v.console(t)[before:], 10); lines != nil {
		t.Errorf("the kernel said:\n%s", strings.Join(lines, "\n"))
	}
	v.lab(t, "node-kill") // QEMU may not have ended yet
	v.lab(t, "node-up")
	moveApp(t, ns, nodes(t)[0], pvc{})
	sh(t, ns, "app", "seq 300000 | cmp - /data/f; seq 300000 | cmp - /log/f")
}

// TestVMPowerCuts cuts the power under writes. The node has the pod, and the only replica of one
// volume, so no other copy can make up for a flush that did not reach the disk.
func TestVMPowerCuts(t *testing.T) {
	v := theVM(t)
	ns := bothPaths(t, v.localPool(t))
	startApp(t, ns, v, pvc{})
	l := &ledger{ns: ns}
	for round := 1; round <= *powerCuts; round++ {
		v.stopWriteback(t)
		v.sh(t, "rm -f /canary; sync; echo cached > /canary")
		l.start(t, "app")
		l.progress(t, rand.Int64N(200))
		v.lab(t, "node-kill")
		l.abandon()
		start := time.Now()
		v.lab(t, "node-up")
		v.sh(t, "! grep -s cached /canary") // or the cut was too kind
		moveApp(t, ns, v, pvc{})
		l.check(t, "app")
		t.Logf("power cut %d: all of 2 × %d flushed records are there, after %v", round, l.flushed.Load(), time.Since(start).Round(time.Second))
	}
}
