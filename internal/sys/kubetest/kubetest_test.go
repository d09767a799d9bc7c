package kubetest

import (
	"regexp"
	"testing"

	"github.com/go-logr/logr"
	"k8s.io/client-go/discovery"
	"sigs.k8s.io/controller-runtime/pkg/log"
)

// The test's own gates add to the one that keeps the stop short.
func TestFeatureGates(t *testing.T) {
	log.SetLogger(logr.Discard()) // without a logger, envtest prints a stack trace
	env := Start(t, nil, "WatchList=false")
	metrics, err := discovery.NewDiscoveryClientForConfigOrDie(env.Config).RESTClient().Get().AbsPath("/metrics").DoRaw(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{sizeEstimates: false, "WatchList": false, "APIServerIdentity": true} {
		if got := regexp.MustCompile(`kubernetes_feature_enabled\{name="` + name + `".*\} 1`).Match(metrics); got != want {
			t.Errorf("%s is enabled: %v, want %v", name, got, want)
		}
	}
}
