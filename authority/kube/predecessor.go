package kube

import (
	"context"
	"errors"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// How long a target waits for the one that it replaces, or that has replaced it.
const (
	// maxStandby is until Kubernetes has ended it. That takes minutes when many Deployments change
	// at once. A target that is gone counts as serving for so long only if the operator is down too.
	maxStandby   = 5 * time.Minute
	maxStop      = 5 * time.Second  // once it no longer serves
	maxRecovery  = 30 * time.Second // for a successor that does not serve, unless it has served and its pod is gone
	standbyCheck = 20 * time.Millisecond
)

// AwaitRelease waits until the target in a pod has given its epoch back, within the limits above.
// If the next target took it earlier, the kubelet would restart that one, and it would take the
// epoch again. Run must be running, and First must have returned.
func (v *Volume) AwaitRelease(ctx context.Context, pod string) {
	for start, served := time.Now(), time.Now(); sleep(ctx, standbyCheck); {
		holder, serving := v.recordedHolder()
		if holder != pod {
			return
		}
		if serving.Status == metav1.ConditionTrue {
			served = time.Now()
		}
		if time.Since(start) > maxStandby || time.Since(served) > maxStop {
			v.log.Warn("taking over from a target that has not given its epoch back", "pod", pod)
			return
		}
	}
}

// AwaitSuccessor waits until no other pod has the epoch, within the limits above. A superseded
// target that exited earlier would be restarted, and take the epoch back.
func (v *Volume) AwaitSuccessor(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxStandby)
	defer cancel()
	if !v.readUntilAnswered(ctx) { // the watch may not have the successor yet
		return
	}
	for served := time.Now(); sleep(ctx, standbyCheck); {
		holder, serving := v.recordedHolder()
		switch {
		case holder == "", holder == v.o.Pod:
			return
		case serving.Status == metav1.ConditionTrue:
			served = time.Now()
		case time.Since(served) > maxRecovery, time.Since(served) > maxStop && serving.Reason == v1alpha1.ReasonTargetGone:
			v.log.Warn("the target that has taken over does not serve", "reason", serving.Reason)
			return
		}
	}
}

// readUntilAnswered reports whether the Volume was read before ctx ended.
func (v *Volume) readUntilAnswered(ctx context.Context) bool {
	for {
		reading, cancel := context.WithTimeout(ctx, maxStop)
		_, err := v.read(reading)
		cancel()
		if err == nil || errors.Is(err, ErrGone) || notFound(err) || !sleep(ctx, minBackoff) {
			return err == nil
		}
	}
}

// recordedHolder returns the pod of the target that has the epoch, if any, and the condition Serving.
func (v *Volume) recordedHolder() (pod string, serving metav1.Condition) {
	v.mu.Lock()
	defer v.mu.Unlock()
	st := &v.latest.Status
	if v.gone || st.Holder == "" {
		return "", serving
	}
	if c := meta.FindStatusCondition(st.Conditions, v1alpha1.ConditionServing); c != nil {
		serving = *c
	}
	return st.Target.Pod, serving
}
