package deploy_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/cask-storage/cask/internal/sys/kubetest"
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
	env := kubetest.Start(t, nil)
	c := cluster{kubeconfig: filepath.Join(t.TempDir(), "kubeconfig")}
	if err := os.WriteFile(c.kubeconfig, env.KubeConfig, 0o600); err != nil {
		t.Fatal(err)
	}
	var err error
	if c.Client, err = client.New(env.Config, client.Options{}); err != nil {
		t.Fatal(err)
	}
	// The API server creates this namespace in the background, and the chart looks for it.
	if err := c.Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "kube-system"}}); client.IgnoreAlreadyExists(err) != nil {
		t.Fatal(err)
	}
	return c
}
