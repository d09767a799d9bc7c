//go:build e2e && helm

package e2e

import (
	"flag"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"
)

var (
	helm  = flag.String("helm", "", "the program with which TestHelm installs Cask")
	chart = flag.String("chart", "../../charts/cask", "a folder or package with the chart")
)

const elsewhere = "storage" // another namespace than that of the manifest

// TestHelm removes the Cask that is there, by docs/install.md, and installs the chart
// instead. The chart is upgraded, removed and installed again while a pod uses a volume.
// In the end nothing of Cask is left in the cluster.
func TestHelm(t *testing.T) {
	if *helm == "" {
		t.Fatal("no -helm: give the path of Helm")
	}
	removeData(t, example)
	kubectl(t, "delete", "-f", "../../deploy/cask-operator.yaml", "--ignore-not-found", "--timeout=100s")
	kubectl(t, "delete", "storageclass", "cask", "--ignore-not-found")
	nothingLeft(t)

	kubectl(t, "create", "namespace", elsewhere)
	kubectl(t, "label", "namespace", elsewhere, "pod-security.kubernetes.io/enforce=privileged")
	start := time.Now()
	release(t, "install", "cask", *chart, "--set", "storagePool.directory=/var/lib/cask/by-helm")
	ns := namespace(t)
	claim(t, ns, "cask", "64Mi", "Filesystem")
	pod(t, ns, "app", "", "Filesystem")
	eventually(t, 3*time.Minute, func() error { return bound(ns) })
	t.Logf("the first claim was bound %.1f s after helm install began", time.Since(start).Seconds())
	ready(t, ns, "app")
	sh(t, ns, "app", "echo kept >/data/file; sync")

	release(t, "upgrade", "cask", *chart, "--reuse-values", "--set", "volumeUpdates.atOnce=5,storageCapacity.enabled=true", "--wait")
	awaitField(t, 2*time.Minute, query{kind: "CSIStorageCapacity", ns: elsewhere}, "{.items[*].storageClassName}", strings.TrimSpace(strings.Repeat("cask ", len(nodes(t)))))
	sh(t, ns, "app", "echo more >>/data/file; sync")

	release(t, "uninstall", "cask", "--wait")
	kubectl(t, "get", "volumes,storagepools")
	release(t, "install", "cask", *chart, "--wait")
	kubectl(t, "-n", ns, "delete", "pod", "app", "--timeout=200s")
	pod(t, ns, "app", "", "Filesystem")
	ready(t, ns, "app")
	if got := sh(t, ns, "app", "cat /data/file"); got != "kept\nmore" {
		t.Errorf("after Cask was removed and installed again the file has %q", got)
	}

	removeData(t, ns)
	release(t, "uninstall", "cask", "--wait")
	kubectl(t, "delete", "-f", "../../deploy/crd", "--timeout=100s")
	kubectl(t, "delete", "validatingadmissionpolicy,validatingadmissionpolicybinding", "cask-confine-standbys", "--ignore-not-found")
	kubectl(t, "delete", "storageclass", "cask")
	kubectl(t, "delete", "namespace", elsewhere, "--timeout=100s")
	nothingLeft(t)
}

// release runs Helm for the namespace elsewhere.
func release(t *testing.T, args ...string) {
	t.Helper()
	out, err := exec.Command("timeout", append([]string{"300", *helm, "--namespace", elsewhere}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("helm %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func bound(ns string) error {
	phase, err := try("", "-n", ns, "get", "pvc", "data", "-o", "jsonpath={.status.phase}")
	if err == nil && phase != "Bound" {
		err = fmt.Errorf("the claim is %s", phase)
	}
	return err
}

// removeData deletes the pods and claims of a namespace, and then the StoragePools.
func removeData(t *testing.T, ns string) {
	t.Helper()
	kubectl(t, "-n", ns, "delete", "statefulsets,pods,pvc", "--all", "--timeout=200s")
	eventually(t, 2*time.Minute, func() error {
		if out, err := cask("purge", "--all", "--yes"); err != nil { // the chart's class has a recycle bin
			return fmt.Errorf("%w: %s", err, out)
		}
		if left, err := try("", "get", "volumes", "-o", "name"); err != nil || left != "" {
			return fmt.Errorf("volumes are left: %s (%w)", left, err)
		}
		return nil
	})
	kubectl(t, "delete", "storagepools", "--all", "--timeout=100s")
}

// nothingLeft fails for anything that has Cask's name or group, also if it is only about
// to go.
func nothingLeft(t *testing.T) {
	t.Helper()
	const kinds = "namespaces,crds,clusterroles,clusterrolebindings,csidrivers,priorityclasses,storageclasses,validatingadmissionpolicies,persistentvolumes"
	eventually(t, time.Minute, func() error {
		all, err := try("", "get", kinds, "-o", "name")
		if err != nil {
			return err
		}
		for _, name := range strings.Fields(all) {
			if strings.Contains(name, "cask") && !strings.HasSuffix(name, "/"+example) {
				return fmt.Errorf("%s is left", name)
			}
		}
		return nil
	})
}
