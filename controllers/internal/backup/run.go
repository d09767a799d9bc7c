package backup

import (
	"encoding/json"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/controllers/internal/movers"
	"github.com/cask-storage/cask/controllers/internal/resources"
	"github.com/cask-storage/cask/internal/rules/mover"
)

const (
	firstRetry = 10 * time.Second
	lastRetry  = 10 * time.Minute
	startTime  = time.Minute // after which a pod that has not started is trouble
)

// Reasons of conditions, besides those of the API and of movers.
const (
	reasonStoreMissing  = "StoreMissing"
	reasonStoreNotReady = "StoreNotReady"
	reasonMoverWaits    = "MoverCannotStart"
	reasonVolumeDown    = "VolumeUnavailable"
)

// annotationJob on a mover's pod has its job.
const annotationJob = "cask.storage/job"

// job says what a mover works on. With it, the status follows from the pod alone, and a pass can be
// repeated.
type job struct {
	Upload types.UID `json:"upload,omitempty"` // empty: it is no upload
	// LooksOnly says that the snapshot is gone, and the mover only looks for the point.
	LooksOnly bool        `json:"looksOnly,omitempty"`
	Delete    []types.UID `json:"delete,omitempty"`
	Full      bool        `json:"full,omitempty"`
	Attempt   int32       `json:"attempt,omitempty"` // the first is 1
	// Store and Generation identify the spec that the mover got.
	Store      types.UID `json:"store"`
	Generation int64     `json:"generation"`
}

// withJob returns a mover that has a job for the present spec of its store.
func withJob(m resources.Mover, j job) *resources.Mover {
	j.Store, j.Generation = m.Store.UID, m.Store.Generation
	text, _ := json.Marshal(j) // no field can fail
	m.Annotations = map[string]string{annotationJob: string(text)}
	return &m
}

// run is a mover's pod, as a decision sees it.
type run struct {
	job
	pod     *corev1.Pod
	ended   bool
	endedAt time.Time
	report  mover.Report
}

// runOf returns nil for no pod.
func runOf(pod *corev1.Pod) *run {
	if pod == nil {
		return nil
	}
	r := &run{pod: pod, endedAt: pod.CreationTimestamp.Time}
	_ = json.Unmarshal([]byte(pod.Annotations[annotationJob]), &r.job) // a pod without a job is of no store, and is removed
	r.report, r.ended = movers.Outcome(pod)
	for _, c := range pod.Status.ContainerStatuses {
		if end := c.State.Terminated; end != nil && end.FinishedAt.After(r.endedAt) {
			r.endedAt = end.FinishedAt.Time
		}
	}
	return r
}

// counts reports whether the run has a result. A pod that fails because it was deleted has none.
func (r *run) counts() bool {
	return r != nil && r.ended && (!r.report.Failed() || r.pod.DeletionTimestamp == nil)
}

// isFor reports whether the mover got the present spec of a store.
func (r *run) isFor(store *v1alpha1.BackupStore) bool {
	return store != nil && r.Store == store.UID && r.Generation == store.Generation
}

// retryAt is when a mover that has failed is replaced.
func (r *run) retryAt() time.Time {
	return r.endedAt.Add(min(firstRetry<<min(max(r.Attempt-1, 0), 10), lastRetry))
}

// step is the part of a plan that concerns the mover.
type step struct {
	start  *resources.Mover
	remove bool
	again  time.Duration // 0 waits for a change
}

func (s *step) againAt(at, now time.Time) {
	if d := max(at.Sub(now), time.Second); s.again == 0 || d < s.again {
		s.again = d
	}
}

// stop removes the pod. If its node is lost, a later pass does that by force.
func (s *step) stop(r *run, now time.Time) {
	s.remove = true
	if at := r.pod.DeletionTimestamp; at != nil {
		s.againAt(at.Add(movers.StuckAfter), now)
	}
}

// stopAt removes the pod once a time has come.
func (s *step) stopAt(r *run, at, now time.Time) {
	if now.Before(at) {
		s.againAt(at, now)
	} else {
		s.stop(r, now)
	}
}

// whyStalled says why a pod has not started in time. It is empty before that time.
func (s *step) whyStalled(r *run, now time.Time) string {
	why, limit := movers.Waiting(r.pod), r.pod.CreationTimestamp.Add(startTime)
	if why != "" && now.Before(limit) {
		s.againAt(limit, now)
		return ""
	}
	return why
}

// trouble is the reason and message of a condition that is False. The zero value is none.
type trouble struct{ reason, message string }

func (t trouble) exists() bool { return t.reason != "" }

func (r *run) trouble() trouble { return trouble{r.report.Reason, r.report.Message} }

func setFalse(conditions *[]metav1.Condition, typ string, t trouble) {
	meta.SetStatusCondition(conditions, metav1.Condition{Type: typ, Status: metav1.ConditionFalse, Reason: t.reason, Message: t.message})
}

func setNotReady(b *v1alpha1.Backup, t trouble) {
	setFalse(&b.Status.Conditions, v1alpha1.ConditionReady, t)
}
