// Package kubetest starts a real API server for a test. The programs come from the folder that
// KUBEBUILDER_ASSETS names, else from ${CASK_CACHE:-~/.cache/cask}/kube/bin. Without them the
// test is skipped, with the reason.
package kubetest

import (
	"bytes"
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/envtest"
)

// sizeEstimates is a feature of Kubernetes 1.34 that needs a newer etcd than Debian 12 has. From
// the server's second minute on it waits 3 seconds for the cache of each resource. A server that
// stops sits these waits out in turn, which can take longer than envtest allows.
const sizeEstimates = "SizeBasedListCostEstimate"

// Start runs a server with the CRDs in these folders until the test ends. featureGates are the
// server's, such as WatchList=false.
func Start(t *testing.T, crdDirs []string, featureGates ...string) *envtest.Environment {
	t.Helper()
	server := FindProgram(t, "kube-apiserver")
	env := &envtest.Environment{
		BinaryAssetsDirectory: filepath.Dir(server),
		CRDDirectoryPaths:     crdDirs,
		ErrorIfCRDPathMissing: true,
		// A start that misses this limit begins again, which only adds load to a busy machine.
		ControlPlaneStartTimeout: 2 * time.Minute,
	}
	flags := env.ControlPlane.GetAPIServer().Configure()
	if hasFeature(t, server, sizeEstimates) {
		flags.Append("feature-gates", sizeEstimates+"=false")
	}
	for _, gate := range featureGates {
		flags.Append("feature-gates", gate)
	}
	if _, err := env.Start(); err != nil {
		t.Fatalf("start %s: %v", server, err)
	}
	t.Cleanup(func() {
		if err := env.Stop(); err != nil {
			t.Errorf("stop the API server: %v", err)
		}
	})
	return env
}

func hasFeature(t *testing.T, server, name string) bool {
	t.Helper()
	help, err := exec.CommandContext(t.Context(), server, "--help").Output()
	if err != nil {
		t.Fatalf("%s --help: %v", server, err)
	}
	return bytes.Contains(help, []byte(name+"="))
}

// FindProgram returns the path of a program of Kubernetes, or skips the test.
func FindProgram(t *testing.T, name string) string {
	t.Helper()
	userCache, _ := os.UserCacheDir() // without one, the test skips below
	cache := cmp.Or(os.Getenv("CASK_CACHE"), filepath.Join(userCache, "cask"))
	path := filepath.Join(cmp.Or(os.Getenv("KUBEBUILDER_ASSETS"), filepath.Join(cache, "kube", "bin")), name)
	if _, err := os.Stat(path); err != nil {
		t.Skipf("no %s to test against: %v (run `make kube`, or point KUBEBUILDER_ASSETS at a folder with it and etcd)", name, err)
	}
	return path
}
