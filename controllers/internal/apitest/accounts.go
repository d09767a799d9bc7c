package apitest

import (
	"context"
	"testing"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/cask-storage/cask/internal/sys/policytest"
)

// InPod adds to an impersonating configuration what the token of a pod on a node says.
func InPod(cfg *rest.Config, pod, node string) *rest.Config {
	cfg = rest.CopyConfig(cfg)
	cfg.Impersonate.Extra = map[string][]string{"authentication.kubernetes.io/pod-name": {pod}, "authentication.kubernetes.io/node-name": {node}}
	return cfg
}

// ForbidDenials fails the test at its end if one of Cask's admission policies has refused a write.
func ForbidDenials(t *testing.T, cfg *rest.Config) {
	t.Helper()
	t.Cleanup(func() {
		metrics, err := kubernetes.NewForConfigOrDie(cfg).RESTClient().Get().AbsPath("/metrics").DoRaw(context.WithoutCancel(t.Context()))
		if denials := policytest.CountDenials(metrics); err != nil || len(denials) > 0 {
			t.Errorf("denials by admission policies: %v (%v)", denials, err)
		}
	})
}
