package deploy_test

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	"sigs.k8s.io/controller-runtime/pkg/log"
)

// cluster is a real API server, for the templates that look up objects.
type cluster struct {
	client.Client
	kubeconfig string
}

// TestWithCluster runs all tests that need an API server, so that they share one.
func TestWithCluster(t *testing.T) {
	c := startCluster(t)
	t.Run("first StorageClass", c.testFirstClass)
	t.Run("existing StorageClass", c.testExistingClass)
	t.Run("notes", c.testNotes)
	t.Run("install", c.testInstall)
}

// testInstall: the API server accepts every object, and an upgrade keeps the StorageClass.
func (c cluster) testInstall(t *testing.T) {
	if testing.Short() {
		t.Skip("long test: the API server takes several CPU seconds to install the CRDs")
	}
	values := `{snapshotController: {enabled: true}, networkPolicy: {enabled: true}, changedBlocks: {image: "r.example/metadata:v1"}, monitoring: {dashboards: {enabled: true}}}`
	if _, err := helm(t).Run([]byte(values), "install", "cask", chartDir, "--values", "-", "--namespace", "default", "--kubeconfig", c.kubeconfig); err != nil {
		t.Fatal(err)
	}
	upgraded := render(t, release{namespace: "default", upgrade: true, kubeconfig: c.kubeconfig})
	checkLines(t, defaultClass, upgraded[defaultClass], []string{`replicas: "3"`, "helm.sh/resource-policy: keep"})
}

func startCluster(t *testing.T) cluster {
	t.Helper()
	log.SetLogger(logr.Discard()) // without a logger, envtest prints a stack trace
	env := &envtest.Environment{BinaryAssetsDirectory: findKubernetes(t), ControlPlaneStartTimeout: 2 * time.Minute}
	cfg, err := env.Start()
	if err != nil {
		t.Fatalf("start the API server: %v", err)
	}
	t.Cleanup(func() {
		if err := env.Stop(); err != nil {
			t.Errorf("stop the API server: %v", err)
		}
	})
	c := cluster{kubeconfig: filepath.Join(t.TempDir(), "kubeconfig")}
	if err := os.WriteFile(c.kubeconfig, env.KubeConfig, 0o600); err != nil {
		t.Fatal(err)
	}
	if c.Client, err = client.New(cfg, client.Options{}); err != nil {
		t.Fatal(err)
	}
	// The API server creates this namespace in the background, and the chart looks for it.
	if err := c.Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "kube-system"}}); client.IgnoreAlreadyExists(err) != nil {
		t.Fatal(err)
	}
	return c
}

// findKubernetes returns the directory of kube-apiserver and etcd, or skips the test.
func findKubernetes(t *testing.T) string {
	t.Helper()
	userCache, _ := os.UserCacheDir() // without one, the test skips below
	cache := cmp.Or(os.Getenv("CASK_CACHE"), filepath.Join(userCache, "cask"))
	dir := cmp.Or(os.Getenv("KUBEBUILDER_ASSETS"), filepath.Join(cache, "kube", "bin"))
	if _, err := os.Stat(filepath.Join(dir, "kube-apiserver")); err != nil {
		t.Skipf("no API server to test against: %v (run `make kube`, or set KUBEBUILDER_ASSETS)", err)
	}
	return dir
}
