//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func runLocally(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.Command("timeout", "600", "bash", "-c", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// TestImportAndExport: a compressed qcow2 image becomes a block claim, whose snapshot is exported as
// the raw image that it was made from. An image of a file system is mounted.
func TestImportAndExport(t *testing.T) {
	long(t)
	t.Parallel()
	ns, dir := namespace(t), t.TempDir()
	class(t, ns, single)
	runLocally(t, dir, `set -e; truncate -s 256M disk.raw; dd if=/dev/urandom of=disk.raw bs=1M seek=100 count=80 conv=notrunc
		echo end | dd of=disk.raw bs=1 seek=$((256*1024*1024-4)) conv=notrunc; qemu-img convert -c -O qcow2 disk.raw disk.qcow2
		head -c 50M disk.qcow2 > short.qcow2; mkdir files; echo imported > files/f; mkfs.ext4 -q -d files fs.raw 64M`)
	importing := func(file, claim string) []string {
		return []string{"import", filepath.Join(dir, file), ns + "/" + claim, "--storage-class", ns}
	}
	caskSays(t, false, importing("short.qcow2", "data"), "truncated")
	caskSays(t, true, importing("disk.qcow2", "data"), "Block", "80.0 MiB of data")
	caskSays(t, false, importing("disk.qcow2", "data"), "another claim has that name")
	pod(t, ns, "app", "", "Block")
	ready(t, ns, "app")
	if got, want := sh(t, ns, "app", "md5sum < /dev/data"), runLocally(t, dir, "md5sum < disk.raw"); got != want {
		t.Errorf("the claim has %s, the image %s", got, want)
	}
	snapshot(t, ns, "one")
	caskSays(t, true, []string{"export", ns + "/one", filepath.Join(dir, "out.raw")}, "80.0 MiB of data")
	runLocally(t, dir, "cmp disk.raw out.raw && test $(du -m out.raw | cut -f1) -lt 100 && ! ls *.partial")
	caskSays(t, false, []string{"export", ns + "/one", filepath.Join(dir, "out.raw")}, "exists")

	deleteAndWait(t, thePod(ns, "app"), query{kind: "VolumeSnapshot", ns: ns, name: "one"}, theClaim(ns, "data"))
	caskSays(t, true, importing("fs.raw", "data"), "Filesystem ext4")
	pod(t, ns, "app", "", "Filesystem")
	ready(t, ns, "app")
	sh(t, ns, "app", "grep imported /data/f; echo more > /data/g")
	snapshot(t, ns, "two") // of a Filesystem claim, which the export reads as a device
	caskSays(t, true, []string{"export", ns + "/two", filepath.Join(dir, "fs-out.raw")})
	runLocally(t, dir, "e2fsck -fn fs-out.raw && debugfs -R 'cat /g' fs-out.raw | grep more")
}

// TestInterruptedImport: Ctrl-C leaves no claim. TestMain checks that it leaves no volume.
func TestInterruptedImport(t *testing.T) {
	long(t)
	t.Parallel()
	ns, dir := namespace(t), t.TempDir()
	class(t, ns, map[string]string{"replicas": "1", "keepDeleted": "1d", "maxWriteBps": "10MB/s"})
	runLocally(t, dir, "head -c 200M /dev/urandom > disk.raw")
	output, err := os.Create(filepath.Join(dir, "output"))
	must(t, err)
	defer output.Close()
	cmd := exec.CommandContext(t.Context(), "../../bin/cask", "import", filepath.Join(dir, "disk.raw"), ns+"/data", "--storage-class", ns)
	cmd.Stdout, cmd.Stderr = output, output
	must(t, cmd.Start())
	eventually(t, 3*time.Minute, func() error {
		text, err := os.ReadFile(output.Name())
		return errors.Join(err, containsWords(string(text), []string{"Copying"}))
	})
	must(t, cmd.Process.Signal(os.Interrupt))
	if err := cmd.Wait(); err == nil {
		t.Error("the import has succeeded")
	}
	awaitGone(t, time.Second, theClaim(ns, "data"))
}

// TestMoveFromAnotherDriver runs the commands of docs/migrate.md on a claim of a directory of a node.
func TestMoveFromAnotherDriver(t *testing.T) {
	long(t)
	t.Parallel()
	ns, node := namespace(t), nodes(t)[0]
	class(t, ns, single)
	t.Cleanup(func() { must(t, os.RemoveAll(filepath.Join(labDir, "nodes", node, "lib/cask", ns))) })
	applyForTest(t, fmt.Sprintf("{apiVersion: v1, kind: PersistentVolume, metadata: {name: %s}, spec: {storageClassName: other-%[1]s, accessModes: [ReadWriteOnce], "+
		"capacity: {storage: 64Mi}, hostPath: {path: /var/lib/cask/%[1]s, type: DirectoryOrCreate}, nodeAffinity: {required: {nodeSelectorTerms: "+
		"[{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%s]}]}]}}}}", ns, node))
	claim(t, ns, "other-"+ns, "64Mi", "Filesystem")
	pod(t, ns, "app", "", "Filesystem")
	ready(t, ns, "app")
	sh(t, ns, "app", "cd /data; mkdir d; echo moved > d/.f; chown 999:998 d/.f; ln -s nowhere link")
	deleteAndWait(t, thePod(ns, "app"))

	page, err := os.ReadFile("../../docs/migrate.md")
	must(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Move a claim from another driver\n")
	section, _, _ = strings.Cut(section, "\n## ")
	script := fmt.Sprintf("NS=%s CLAIM=data CLASS=%[1]s SIZE=64Mi IMAGE=%s\n", ns, image)
	for _, block := range strings.Split(section, "```sh\n")[2:] { // the first sets the variables
		commands, _, _ := strings.Cut(block, "```")
		script += commands
	}
	runLocally(t, t.TempDir(), script)

	pod(t, ns, "app", nodes(t)[1], "Filesystem")
	ready(t, ns, "app")
	sh(t, ns, "app", "grep moved /data/d/.f; test $(stat -c %u:%g /data/d/.f) = 999:998; test -L /data/link")
	awaitField(t, time.Second, theVolume(volumeOf(t, ns)), "{.spec.claim}", ns+"/data")
}
