package autogrow

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The pause after a refusal doubles from the first of these to the second.
const (
	firstPause   = 5 * time.Second
	longestPause = 5 * time.Minute
)

// attempt is one patch of a claim. When any part of it changes, it is tried without a pause.
type attempt struct {
	volume, claimVersion string
	size                 int64
}

type refusal struct {
	attempt
	condition *metav1.Condition
	pause     time.Duration
	retryAt   time.Time
}

// refusals keeps each pass from repeating a patch that the API server has refused. The cause can be
// a quota, a LimitRange or any webhook, so no watch would tell when it ends.
type refusals struct{ byVolume map[string]refusal }

// find reports whether an attempt must still wait.
func (r *refusals) find(a attempt, now time.Time) (outcome, bool) {
	last := r.byVolume[a.volume]
	return outcome{last.condition, last.retryAt.Sub(now)}, last.attempt == a && now.Before(last.retryAt)
}

func (r *refusals) add(a attempt, c *metav1.Condition, now time.Time) outcome {
	pause := firstPause
	if last := r.byVolume[a.volume]; last.attempt == a {
		pause = min(2*last.pause, longestPause)
	}
	if r.byVolume == nil {
		r.byVolume = map[string]refusal{}
	}
	r.byVolume[a.volume] = refusal{a, c, pause, now.Add(pause)}
	return outcome{c, pause}
}

func (r *refusals) forget(volume string) { delete(r.byVolume, volume) }
