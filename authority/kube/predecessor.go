package kube

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// How long a target waits for the one that it replaces.
const (
	// maxStandby is until Kubernetes has ended it. That takes minutes when many Deployments change
	// at once. A target that is gone counts as serving for so long only if the operator is down too.
	maxStandby   = 5 * time.Minute
	maxStop      = 5 * time.Second // once it no longer serves
	standbyCheck = 20 * time.Millisecond
)

// AwaitRelease waits until the target in a pod has given its epoch back, within the limits above.
// If the next target took it earlier, the kubelet would restart that one, and it would take the
// epoch again. Run must be running, and First must have returned.
func (v *Volume) AwaitRelease(ctx context.Context, pod string) {
	for start, served := time.Now(), time.Now(); sleep(ctx, standbyCheck); {
		holds, serves := v.heldBy(pod)
		if !holds {
			return
		}
		if serves {
			served = time.Now()
		}
		if time.Since(start) > maxStandby || time.Since(served) > maxStop {
			v.log.Warn("taking over from a target that has not given its epoch back", "pod", pod)
			return
		}
	}
}

// AwaitSuccessor is AwaitRelease for whichever other pod has the epoch.
func (v *Volume) AwaitSuccessor(ctx context.Context) {
	reading, cancel := context.WithTimeout(ctx, maxStop)
	defer cancel()
	if obj, err := v.read(reading); err == nil && obj.Status.Target.Pod != v.o.Pod {
		v.AwaitRelease(ctx, obj.Status.Target.Pod)
	}
}

func (v *Volume) heldBy(pod string) (holds, serves bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	st := &v.latest.Status
	return !v.gone && st.Holder != "" && st.Target.Pod == pod, meta.IsStatusConditionTrue(st.Conditions, v1alpha1.ConditionServing)
}
