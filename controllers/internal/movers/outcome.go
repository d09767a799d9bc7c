package movers

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/mover"
)

// Name returns a DNS label for a mover: a short word for people, and a hash of what it works on.
func Name(word string, of ...string) string {
	return fmt.Sprintf("cask-%s-%.10x", word, sha256.Sum256([]byte(strings.Join(of, "/"))))
}

// SnapshotsAddress is where a mover reads a volume's snapshots. It is empty until the volume has a Service.
func SnapshotsAddress(v *v1alpha1.Volume) string {
	host, _, err := net.SplitHostPort(v.Status.Target.Address)
	if err != nil {
		return ""
	}
	return net.JoinHostPort(host, strconv.Itoa(v1alpha1.PortSnapshots))
}

// Outcome returns the report of a pod that has ended. A pod that was killed or evicted gets one
// that says so.
func Outcome(pod *corev1.Pod) (report mover.Report, ended bool) {
	for _, c := range pod.Status.ContainerStatuses {
		if end := c.State.Terminated; end != nil {
			return reportOf(pod, end), true
		}
	}
	if pod.Status.Phase != corev1.PodFailed && pod.Status.Phase != corev1.PodSucceeded {
		return mover.Report{}, false
	}
	return mover.Report{Reason: mover.ReasonInterrupted, Message: fmt.Sprintf("pod %s was stopped: %s %s", pod.Name, pod.Status.Reason, pod.Status.Message)}, true
}

func reportOf(pod *corev1.Pod, end *corev1.ContainerStateTerminated) mover.Report {
	if report, ok := mover.ParseReport(end.Message); ok && report.Failed() == (end.ExitCode != 0) {
		return report
	}
	if end.Reason == "OOMKilled" {
		return mover.Report{Reason: mover.ReasonFailed, Message: fmt.Sprintf("pod %s ran out of memory; raise resources.mover.limits.memory", pod.Name)}
	}
	return mover.Report{Reason: mover.ReasonFailed, Message: fmt.Sprintf("pod %s ended with code %d and no report: %.500s",
		pod.Name, end.ExitCode, cmp.Or(pod.Status.Message, strings.TrimSpace(end.Message), end.Reason))}
}

// Waiting says why a pod has not started. It is empty for one that has.
func Waiting(pod *corev1.Pod) string {
	if pod.Status.Phase != "" && pod.Status.Phase != corev1.PodPending {
		return ""
	}
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			return fmt.Sprintf("pod %s has no node: %s", pod.Name, c.Message)
		}
	}
	for _, c := range pod.Status.ContainerStatuses {
		if w := c.State.Waiting; w != nil && w.Message != "" {
			return fmt.Sprintf("pod %s cannot start: %s: %s", pod.Name, w.Reason, w.Message)
		}
	}
	return fmt.Sprintf("pod %s is starting", pod.Name)
}

// StuckAfter is how long a deleted pod may outlast its grace period. Then its node counts as lost.
const StuckAfter = 2 * time.Minute

// Stuck reports whether a deleted pod keeps its name because no kubelet confirms its end.
func Stuck(pod *corev1.Pod, now time.Time) bool {
	return pod.DeletionTimestamp != nil && now.Sub(pod.DeletionTimestamp.Time) >= StuckAfter
}
