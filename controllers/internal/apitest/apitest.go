// Package apitest starts a real API server with Cask's CRDs for tests.
package apitest

import (
	"path/filepath"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	corev1 "k8s.io/api/core/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/scheme"
	"github.com/cask-storage/cask/internal/sys/kubetest"
	"github.com/cask-storage/cask/internal/sys/repotest"
)

// Start brings an API server up for the test and returns an administrator's
// configuration and client. The namespace cask-system exists. featureGates are
// the API server's, such as WatchList=false.
func Start(t *testing.T, featureGates ...string) (*rest.Config, client.Client) {
	t.Helper()
	cfg := kubetest.Start(t, []string{filepath.Join(repotest.FindRoot(), "deploy", "crd")}, featureGates...).Config
	c, err := client.New(cfg, client.Options{Scheme: scheme.New()})
	if err != nil {
		t.Fatal(err)
	}
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: v1alpha1.Namespace}}
	if err := c.Create(t.Context(), ns); err != nil {
		t.Fatal(err)
	}
	return cfg, c
}
