//go:build e2e

package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// labDir is where hack/lab/lab keeps the cluster.
var labDir = cmp.Or(os.Getenv("CASK_LAB_DIR"), "/var/tmp/cask-lab")

func TestMain(m *testing.M) {
	if err := runTests(m); err != nil {
		fmt.Fprintln(os.Stderr, "FAIL:", err)
		os.Exit(1)
	}
}

// runTests runs the tests, and then checks that everything they created has gone, and that no
// admission policy has refused a write of Cask's programs.
func runTests(m *testing.M) error {
	kubeconfig := os.Getenv("KUBECONFIG")
	if kubeconfig == "" {
		return errors.New("no KUBECONFIG: run make demo, and export what it prints")
	}
	if err := connectClient(kubeconfig); err != nil {
		return err
	}
	before, err := takeInventory()
	if err != nil {
		return err
	}
	denials, err := countDenials()
	if err != nil {
		return err
	}
	finish, err := markLabUnfinished()
	if err != nil {
		return err
	}
	m.Run() // its result becomes the exit code
	if err := errors.Join(stopLoad(), awaitNoLeftovers(before)); err != nil {
		return err
	}
	return errors.Join(checkDenials(denials), finish())
}

// markLabUnfinished creates a locked file in the lab. An interrupted run can leave nodes
// cordoned and processes stopped. Then the file stays without its lock, and the next demo
// replaces the lab; see hack/lab/lib/state.sh.
func markLabUnfinished() (finish func() error, err error) {
	mark, err := os.CreateTemp(labDir, "unfinished.*")
	if err != nil {
		return nil, fmt.Errorf("these tests need the lab cluster; run make demo, or set CASK_LAB_DIR: %w", err)
	}
	finish = func() error { return errors.Join(os.Remove(mark.Name()), mark.Close()) }
	return finish, syscall.Flock(int(mark.Fd()), syscall.LOCK_EX)
}

// inventory selects what tests create, and what Kubernetes and Cask create for them.
var inventory = []query{
	{kind: "Namespace", labels: testLabel},
	{kind: "PersistentVolume"},
	{kind: "VolumeSnapshotContent"},
	{kind: "VolumeGroupSnapshotContent"},
	{kind: "Volume"},
	{kind: "Snapshot"},
	{kind: "StoragePool"},
	{kind: "Backup"},
	{kind: "BackupStore"},
}

// takeInventory lists these objects. It also lists the volumes that have pods, Services,
// Secrets, attachments or extents: a volume that stays can get new ones.
func takeInventory() (found []string, err error) {
	templates := map[query]string{{kind: "VolumeAttachment"}: "{range .items[*]}Volume/{.spec.source.persistentVolumeName} {end}"}
	for _, kind := range []string{"Pod", "Service", "Secret"} {
		templates[query{kind: kind, labels: "cask.storage/volume"}] = `{range .items[*]}Volume/{.metadata.labels.cask\.storage/volume} {end}`
	}
	for _, q := range inventory {
		templates[q] = "{range .items[*]}" + q.kind + "/{.metadata.name} {end}"
	}
	for q, template := range templates {
		names, err := q.read(template)
		if err != nil && !apierrors.IsNotFound(err) { // TestHelm removes the CRDs
			return nil, fmt.Errorf("list %v: %w", q, err)
		}
		for _, name := range strings.Fields(names) {
			if !strings.HasSuffix(name, "/") { // of an empty list
				found = append(found, name+" as "+q.kind)
			}
		}
	}
	for _, file := range extentFiles("*") {
		name := filepath.Base(file)
		found = append(found, "Volume/"+name[:strings.LastIndex(name, "-")]+" as an extent")
	}
	return found, nil
}

// extentFiles lists the extents of a volume in the directories of all pools and nodes.
func extentFiles(volume string) []string {
	files, _ := filepath.Glob(filepath.Join(labDir, "nodes/*/lib/cask/*/extents", volume+"-r*.img")) // the pattern is valid
	return files
}

// awaitNoLeftovers waits until the inventory has nothing new.
func awaitNoLeftovers(before []string) error {
	return poll(deletion, time.Second, func() error {
		now, err := takeInventory()
		if left := slices.DeleteFunc(now, func(name string) bool { return slices.Contains(before, name) }); len(left) > 0 {
			slices.Sort(left)
			return fmt.Errorf("the tests left these behind; look at their finalizers and events:\n%s", strings.Join(slices.Compact(left), "\n"))
		}
		return err
	})
}
