package volume

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/resources"
)

// A quota can refuse the Service of an added replica forever.
func TestAddedReplicaWithoutAddressStopsNothing(t *testing.T) {
	b := serveOnFour(t)
	b.s.Volume.Spec.Replicas = 4
	added := resources.ReplicaName("pvc-1", "r3")
	delete(b.s.Deployments, targetName)
	b.s.Pods = slices.DeleteFunc(b.s.Pods, func(pod corev1.Pod) bool { return pod.Name == "ctrl" })
	for range 5 {
		b.pass()
		delete(b.s.Services, added)
	}
	if _, ok := b.s.Deployments[targetName]; !ok {
		t.Error("no target is started")
	}
	if st := b.s.Volume.Status; st.State != v1alpha1.VolumeSuspended || len(st.Replicas) != 4 {
		t.Errorf("without a target, the volume is %s with %d replicas", st.State, len(st.Replicas))
	}
}
