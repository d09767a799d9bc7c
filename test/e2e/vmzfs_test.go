//go:build e2e && vm

package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// zfsPool creates a pool with the engine ZFS, and only then the dataset that it needs.
func (v vm) zfsPool(t *testing.T) (name string) {
	t.Helper()
	const nodeReport = "{.status.nodes[0]['reason', 'message']}"
	v.sh(t, "modprobe zfs; ! zpool list tank || zpool destroy tank")
	applyForTest(t, fmt.Sprintf("{apiVersion: cask.storage/v1alpha1, kind: StoragePool, metadata: {name: zfs}, spec: "+
		"{engine: ZFS, directory: /var/lib/cask/zfs, nodeSelector: {matchLabels: {kubernetes.io/hostname: %s}}}}", v))
	awaitWords(t, vmPatience, thePool("zfs"), nodeReport, "WrongDirectory", "zfs create")
	v.sh(t, "zpool create -f -O mountpoint=none tank /dev/vdb; zfs create -o mountpoint=/var/lib/cask/zfs tank/cask")
	awaitCondition(t, vmPatience, thePool("zfs"), "Ready")
	return "zfs"
}

// TestZFSOfNode follows an encrypted volume whose only replica is on the ZFS of the node's kernel.
// It needs hack/lab/lab add-vm zfs.
func TestZFSOfNode(t *testing.T) {
	v := theVM(t)
	pool, ns := v.zfsPool(t), namespace(t)
	const fsType = "csi.storage.k8s.io/fstype" // the other nodes cannot grow ext4
	class(t, ns+"-data", map[string]string{fsType: "xfs"})
	class(t, ns+"-log", map[string]string{fsType: "xfs", "pool": pool, "replicas": "1", "encryptionAtRest": "true"})
	size := pvc{}
	startApp(t, ns, nodes(t)[0], size)
	volumes := appVolumes(t, ns)
	volume, l := volumes[1], &ledger{ns: ns}
	dataset := "tank/cask/" + volume + "-r0"
	step := func(name string, do func(t *testing.T)) {
		if !t.Run(name, do) {
			t.FailNow()
		}
	}
	step("encrypted", func(t *testing.T) {
		sh(t, ns, "app", "yes | head -c 30000000 > /log/text; echo old > /log/f; sync -f /log")
		status(t, vmPatience, volume, encryptedReason, "Encrypted")
		v.sh(t, "zfs get -H encryption "+dataset+"/log | grep aes-256-gcm")
		awaitText(t, vmPatience, theVolume(volume), "{.status.savings.compressionBytes}", func(saved string) error {
			if saved == "" || number64(t, saved) < 20e6 {
				return fmt.Errorf("compression saves %q bytes", saved)
			}
			return nil
		})
	})
	step("snapshot", func(t *testing.T) {
		take(t, strings.Replace(fmt.Sprintf(oneSnapshot, "old", ns, "cask"), "ClaimName: data", "ClaimName: log", 1))
		sh(t, ns, "app", "echo new > /log/f; sync -f /log")
		createPodUsing(t, ns, "restored", nodes(t)[1], pvc{name: "restored", class: ns + "-log", source: fromSnapshot("old")})
		awaitCondition(t, vmPatience, thePod(ns, "restored"), "Ready")
		sh(t, ns, "restored", "grep old /data/f; yes | head -c 30000000 | cmp - /data/text")
		restored := getField(t, theClaim(ns, "restored"), "{.spec.volumeName}")
		deleteAndWait(t, thePod(ns, "restored"), theClaim(ns, "restored"))
		awaitGone(t, vmPatience, theVolume(restored))
		v.sh(t, "! zfs list | grep "+restored)
	})
	step("growth and a new key, while the IO container restarts", func(t *testing.T) {
		l.start(t, "app")
		before := getField(t, theVolume(volume), "{.status.replicas[0].keyID}")
		pluginSays(t, ns, "keys rotate", "previous")
		forceDeletePods(t, query{kind: "Pod", ns: "cask-system", labels: "cask.storage/pool=zfs,cask.storage/role=ioc"})
		l.progress(t, 20)
		size.size = "700Mi"
		for _, name := range []string{"data", "log"} {
			mergePatch(t, theClaim(ns, name), `{"spec":{"resources":{"requests":{"storage":"700Mi"}}}}`)
		}
		awaitField(t, vmPatience, theClaim(ns, "log"), "{.status.capacity.storage}", "700Mi")
		sh(t, ns, "app", "cd /log; fallocate -l 500M large; echo end >> large; sync large")
		eventually(t, vmPatience, func() error { _, err := cask("keys", "prune"); return err })
		v.sh(t, fmt.Sprintf("zfs get -Ho value cask:key %s | grep -v %s", dataset, before))
		l.stop(t, "app")
	})
	step("power cut", func(t *testing.T) {
		l.start(t, "app")
		v.cutPower(t, l)
		v.restorePower(t)
		v.await(t, "zfs get -H keystatus "+dataset+" | grep -w available")
		whole(t, volume, vmPatience)
		moveApp(t, ns, nodes(t)[1], size)
		l.check(t, "app")
	})
	step("recovery from the disks", func(t *testing.T) {
		kubectl(t, "-n", ns, "delete", "volumesnapshot", "old") // a recovered one would outlive the test
		awaitGone(t, vmPatience, query{kind: "Snapshot", labels: "cask.storage/volume=" + volume})
		deleteAndWait(t, thePod(ns, "app"))
		loseObjects(t, ns, volumes...)
		awaitWords(t, vmPatience, thePool("zfs"), "{.status.nodes[0].message}", volume, "zfs destroy")
		runRecover(t, volumes...)
		startApp(t, ns, nodes(t)[0], size)
		l.check(t, "app")
	})
	step("move to another engine", func(t *testing.T) {
		l.start(t, "app")
		patch(t, volume, `{"moveToPool": true, "pool": "default"}`)
		status(t, vmPatience, volume, "{.status.replicas[*].pool} {.status.state}", "default Healthy")
		l.stop(t, "app")
		l.check(t, "app")
		sh(t, ns, "app", "tail -c 4 /log/large | grep end")
		v.sh(t, "! zfs list | grep "+volume)
	})
}
