//go:build e2e && vm

package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// startSharing starts the pod peer on the first node, and the pod app on the VM. Both have two shares.
// That of /data runs on the first node. That of /log runs on logServer, and uses TLS.
func (v vm) startSharing(t *testing.T, logServer string) (ns string, volumes []string) {
	t.Helper()
	ns, first := namespace(t), nodes(t)[0]
	class(t, ns+"-data", single)
	class(t, ns+"-log", map[string]string{"replicas": "1", "encryption": "tls"})
	startWithTwoClaims(t, ns, "peer", first, sharedFiles)
	volumes = appVolumes(t, ns)
	moveShareTo(t, volumes[0], first)
	moveShareTo(t, volumes[1], logServer)
	startApp(t, ns, v, sharedFiles)
	if got := sh(t, ns, "app", "echo $(findmnt -no FSTYPE /data) $(findmnt -no FSTYPE /log)"); got != "nfs4 nfs4" {
		t.Fatalf("the file systems are %s, want those of the kernel's client", got)
	}
	return ns, volumes
}

// TestVMShare: the kernel's client and the user-space client count under one lock, while a server is
// killed, and another is drained from the VM.
func TestVMShare(t *testing.T) {
	v := theVM(t)
	v.sh(t, "modprobe nfs; echo unique >/sys/module/nfs/parameters/nfs4_unique_id") // it changes the name that the server records
	ns, volumes := v.startSharing(t, string(v))
	sh(t, ns, "app", "for d in data log; do (flock 9; sleep infinity >/dev/null 2>&1 &) 9>/$d/held; done")
	c, l := startCounter(t, ns, []string{"app", "peer"}), &ledger{ns: ns}
	l.start(t, "app")

	start := time.Now()
	killGanesha(t, volumes[0])
	c.progress()
	from, to := c.longestPause(start)
	t.Logf("kill of the server: the kernel's client got its next lock after %.1f s", to.Sub(from).Seconds())

	must(t, drainSelected(t, string(v), "cask.storage/role=share", vmPatience))
	l.progress(t, 20)
	c.progress()
	c.check()
	l.stop(t, "app")
	l.check(t, "peer")
	if free := sh(t, ns, "peer", "for d in data log; do flock --nonblock /$d/held echo $d || [ $? = 1 ]; done"); free != "" {
		t.Errorf("the kernel's client has lost its lock in %q", free)
	}

	must(t, drainSelected(t, string(v), "!cask.storage/role", vmPatience, "--force"))
	v.awaitNoVolume(t)
}

// TestVMFencedShareClient: the node loses its network under writes. When it returns, its blocked
// processes end and its kubelet unmounts, without a reboot.
func TestVMFencedShareClient(t *testing.T) {
	v := theVM(t)
	ns, volumes := v.startSharing(t, nodes(t)[0])
	l := &ledger{ns: ns}
	l.start(t, "app")
	v.lab(t, "node-partition")
	l.abandon()
	startDeletion(t, thePod(ns, "app")) // it has no controller, so Cask would leave it
	for _, volume := range volumes {
		awaitField(t, vmPatience, theVolume(volume), "{.spec.clients[*].node}", nodes(t)[0])
	}
	l.check(t, "peer")
	sh(t, ns, "peer", ": >/data/ledger; : >/log/ledger")

	v.lab(t, "node-heal")
	v.await(t, "! pgrep -a perl")
	v.awaitNoVolume(t)
	startApp(t, ns, v, sharedFiles)
	sh(t, ns, "app", "test ! -s /data/ledger; test ! -s /log/ledger")
}

// TestVMShutdownWithShares: the node gets off with writes in its page cache. Those for a server on the node
// itself arrive. The other server can be reached, but its disk takes no writes.
func TestVMShutdownWithShares(t *testing.T) {
	v := theVM(t)
	ns, volumes := v.startSharing(t, string(v))
	v.sh(t, "sysctl -w vm.dirty_writeback_centisecs=360000") // until the reboot. With 0, Linux 6.1 writes to a new mount at once
	// Any close would send the writes, also that of a child which has inherited the file.
	startScript(t, ns, "app", `exec perl -e '$| = 1;
		for (@ARGV) { open(my $f, ">", $_); syswrite($f, "x" x 1000000); push @files, $f }
		print "written\n"; sleep' /log/f /data/f`)
	sh(t, ns, "peer", "test ! -s /data/f; test ! -s /log/f")
	disk := fmt.Sprintf("/proc/%d/root/share", process(t, gatePattern(volumes[0])))
	must(t, exec.Command("fsfreeze", "--freeze", disk).Run())
	defer func() { must(t, exec.Command("fsfreeze", "--unfreeze", disk).Run()) }()
	v.shutDown(t)
	awaitCondition(t, vmPatience, theVolume(volumes[1]), "ShareReady")
	if got := sh(t, ns, "peer", "wc -c </log/f"); strings.TrimSpace(got) != "1000000" {
		t.Errorf("the file has %s of 1000000 bytes", got)
	}
}
