//go:build e2e && vm

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// TestVMIsReal: the node has what the other nodes lack.
func TestVMIsReal(t *testing.T) {
	v := theVM(t)
	v.sh(t, "for unit in systemd-udevd multipathd lvm2-monitor; do systemctl is-active $unit; done; test -e /sys/fs/cgroup/cgroup.controllers")
	t.Log(getField(t, query{kind: "Node", name: string(v)}, "{.status.nodeInfo['osImage', 'kernelVersion', 'containerRuntimeVersion', 'kubeletVersion']}"))
}

// TestVMTargetFailover: each path survives the loss of its target without an I/O error.
func TestVMTargetFailover(t *testing.T) {
	v, ns := theVM(t), bothPaths(t, nil)
	startApp(t, ns, v, pvc{})
	wantDevices(t, ns, `^/dev/nvme\d+n1 /dev/loop\d+$`)
	killTargets(t, ns)
}

// wantDevices matches the devices of /data and /log.
func wantDevices(t *testing.T, ns, pattern string) {
	t.Helper()
	if got := sh(t, ns, "app", "echo $(findmnt -no SOURCE /data) $(findmnt -no SOURCE /log)"); !regexp.MustCompile(pattern).MatchString(got) {
		t.Fatalf("the devices are %s, want %s", got, pattern)
	}
}

// killTargets replaces both targets under writes.
func killTargets(t *testing.T, ns string) {
	t.Helper()
	l := &ledger{ns: ns}
	l.start(t, "app")
	for _, volume := range appVolumes(t, ns) {
		whole(t, volume, vmPatience)
		const epoch = "{.status.epoch}"
		before := number64(t, getField(t, theVolume(volume), epoch))
		forceDeletePods(t, volumePods(volume, "cask.storage/role=target"))
		awaitText(t, vmPatience, theVolume(volume), epoch, func(now string) error {
			if number64(t, now) == before {
				return fmt.Errorf("the epoch is still %s", now)
			}
			return nil
		})
		l.progress(t, 20)
	}
	l.stop(t, "app")
	l.check(t, "app")
}

// TestVMGrowth: a mounted ext4 grows under writes. The other nodes lack the capability for that.
func TestVMGrowth(t *testing.T) {
	v, ns := theVM(t), bothPaths(t, nil)
	startApp(t, ns, v, pvc{})
	l := &ledger{ns: ns}
	l.start(t, "app")
	for _, name := range []string{"data", "log"} {
		mergePatch(t, theClaim(ns, name), `{"spec":{"resources":{"requests":{"storage":"700Mi"}}}}`)
	}
	for _, name := range []string{"data", "log"} {
		awaitField(t, vmPatience, theClaim(ns, name), "{.status.capacity.storage}", "700Mi")
		sh(t, ns, "app", "cd /"+name+"; fallocate -l 500M large; echo end >> large; sync large")
	}
	l.progress(t, 20)
	l.stop(t, "app")
	moveApp(t, ns, nodes(t)[0], pvc{size: "700Mi"})
	l.check(t, "app")
	sh(t, ns, "app", "for d in data log; do tail -c 4 /$d/large | grep end; done")
}

// TestVMSnapshot: a snapshot has what was only in the node's page cache. It is restored on the
// same node, where two devices then have one file system's UUID.
func TestVMSnapshot(t *testing.T) {
	v, ns := theVM(t), bothPaths(t, nil)
	startApp(t, ns, v, pvc{})
	v.stopWriteback(t)
	var restored []pvc
	for _, name := range []string{"data", "log"} {
		sh(t, ns, "app", "echo old > /"+name+"/f")
		take(t, strings.Replace(fmt.Sprintf(oneSnapshot, name, ns, "cask"), "ClaimName: data", "ClaimName: "+name, 1))
		sh(t, ns, "app", "echo new > /"+name+"/f; sync -f /"+name)
		restored = append(restored, pvc{name: "restored-" + name, class: ns + "-" + name, source: fromSnapshot(name)})
	}
	createPodUsing(t, ns, "restored", string(v), restored...)
	awaitCondition(t, vmPatience, thePod(ns, "restored"), "Ready")
	sh(t, ns, "restored", "grep old /data/f; grep old /log/f")
}

// stopWriteback keeps what is not flushed in the page cache, until the test ends.
func (v vm) stopWriteback(t *testing.T) {
	t.Helper()
	v.sh(t, "sysctl -w vm.dirty_writeback_centisecs=0")
	t.Cleanup(func() { _, _ = v.try("sysctl -w vm.dirty_writeback_centisecs=500") }) // the node may be off
}

// TestVMLogicalVolumes: udev activates the volume groups inside raw block volumes, and the pod
// can still move.
func TestVMLogicalVolumes(t *testing.T) {
	v, ns, raw := theVM(t), bothPaths(t, nil), pvc{mode: "Block"}
	startApp(t, ns, v, raw)
	for _, name := range []string{"data", "log"} {
		device := sh(t, ns, "app", "stat -c /dev/block/%Hr:%Lr /dev/"+name)
		v.sh(t, fmt.Sprintf("d=$(realpath %s); vgcreate --devices $d guest%s $d; lvcreate --devices $d -L 8M guest%[2]s", device, name))
	}
	moveApp(t, ns, nodes(t)[0], raw)
	v.awaitNoVolume(t)
	moveApp(t, ns, v, raw)
	v.await(t, "dmsetup ls | grep guest")
	moveApp(t, ns, nodes(t)[0], raw)
	v.awaitNoVolume(t)
}
