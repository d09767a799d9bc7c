package resources

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestBlocksFileHandles(t *testing.T) {
	for runtime, want := range map[string]bool{
		"containerd://1.5.9": true, "containerd://1.6.20~ds1": true, "containerd://1.6.22": false, "containerd://1.7.0": true,
		"containerd://1.7.2-k3s1": true, "containerd://1.7.3-k3s1": false, "containerd://2.0.0": false, "cri-o://1.5.0": false, "": false,
	} {
		var n corev1.Node
		if n.Status.NodeInfo.ContainerRuntimeVersion = runtime; BlocksFileHandles(&n) != want {
			t.Errorf("%q: want %t", runtime, want)
		}
	}
}

// Nothing else moves a share from a node whose kubelet reports that it is not ready.
func TestShareLeavesANodeThatStaysNotReady(t *testing.T) {
	d := DefaultSettings().Share(&v1alpha1.Volume{}, nil)
	for _, x := range d.Spec.Template.Spec.Tolerations {
		if limited := x.TolerationSeconds != nil; limited != (x.Key == corev1.TaintNodeNotReady) {
			t.Errorf("toleration of %s is limited: %t", x.Key, limited)
		}
	}
}
