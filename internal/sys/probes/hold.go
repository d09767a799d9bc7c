package probes

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"
)

// HeldParameter in the query of a probe allows Hold to delay its answer by up to HoldTime.
const HeldParameter = "hold"

// HoldTime is how long Hold delays an answer. The timeout of the probe must be longer.
const HoldTime = 10 * time.Second

// inSeries is the longest pause after which a probe with a period of one second still continues a series.
const inSeries = 1500 * time.Millisecond

// Hold makes a readiness probe cheap while it succeeds. A kubelet has one period for a probe, and
// sends the next one only when it has the answer. So Hold delays an answer that follows a success,
// and asks next only then. A process that starts or recovers is still probed every second, and the
// first probe of a restarted kubelet is answered at once. No answer is held after ctx has ended.
func Hold(ctx context.Context, next http.Handler) http.Handler {
	var succeeded atomic.Pointer[time.Time] // when the last answer was sent, if it was a success
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !r.URL.Query().Has(HeldParameter) {
			next.ServeHTTP(w, r)
			return
		}
		if last := succeeded.Swap(nil); last != nil && time.Since(*last) < inSeries {
			timer := time.NewTimer(HoldTime)
			defer timer.Stop()
			select {
			case <-timer.C:
			case <-ctx.Done():
			case <-r.Context().Done():
				return
			}
		}
		answer := &statusRecorder{ResponseWriter: w, status: http.StatusOK}
		if next.ServeHTTP(answer, r); answer.status == http.StatusOK {
			succeeded.Store(new(time.Now()))
		}
	})
}

type statusRecorder struct {
	http.ResponseWriter
	status int
}

func (s *statusRecorder) WriteHeader(status int) {
	s.status = status
	s.ResponseWriter.WriteHeader(status)
}
