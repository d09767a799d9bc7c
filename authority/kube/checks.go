package kube

import (
	"fmt"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
)

// The processes of a volume that sleeps live too briefly for their own clocks. So the operator
// keeps the time of its checks, and asks for them in status.sleep.task.

// taskRequest begins the names of comparisons that are tasks. They are kept out of
// status.verification.request, which would make the last request of a user look unanswered.
const taskRequest = "sleep.task/"

// taskComparison names the comparison that the operator asks for, once all replicas can take part.
func taskComparison(st *v1alpha1.VolumeStatus) string {
	s := st.Sleep
	asked := s != nil && (s.Task == v1alpha1.TaskCompare || s.Task == v1alpha1.TaskScrub)
	if !asked || !st.Awake() || st.State != v1alpha1.VolumeHealthy || len(st.Voters) < 2 {
		return ""
	}
	return fmt.Sprint(taskRequest, s.Since.Unix())
}

// userRequest returns the name of a comparison, unless it is a task.
func userRequest(name string) string {
	if strings.HasPrefix(name, taskRequest) {
		return ""
	}
	return name
}

// wantsScrub reports whether the operator asks for a scrub that has not been recorded yet.
func wantsScrub(st *v1alpha1.VolumeStatus) bool {
	return st.Sleep != nil && st.Sleep.Task == v1alpha1.TaskScrub && (st.Scrubbed == nil || time.Since(st.Scrubbed.Time) > 24*time.Hour)
}

// recordScrub notes that the scrub of a task has ended.
func recordScrub(st *v1alpha1.VolumeStatus) {
	if wantsScrub(st) {
		st.Scrubbed = new(metav1.NewTime(time.Now().Truncate(time.Second)))
	}
}
