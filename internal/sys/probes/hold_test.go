package probes

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

func TestHold(t *testing.T) {
	const held, ok, no = "/readyz?" + HeldParameter, http.StatusOK, http.StatusServiceUnavailable
	type probe struct {
		pause  time.Duration // before it
		path   string
		status int
		takes  time.Duration
	}
	for name, series := range map[string][]probe{
		"a start is not delayed":        {{0, held, no, 0}, {time.Second, held, no, 0}, {time.Second, held, ok, 0}},
		"successes are":                 {{0, held, ok, 0}, {time.Second, held, ok, HoldTime}, {0, held, ok, HoldTime}},
		"a recovery is not":             {{0, held, ok, 0}, {time.Second, held, no, HoldTime}, {0, held, no, 0}, {time.Second, held, ok, 0}},
		"a restarted kubelet is not":    {{0, held, ok, 0}, {2 * time.Second, held, ok, 0}},
		"other requests are not":        {{0, held, ok, 0}, {0, "/readyz", ok, 0}, {0, "/metrics", ok, 0}},
		"other requests start no delay": {{0, "/readyz", ok, 0}, {0, held, ok, 0}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var status int
			h := Hold(t.Context(), http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
			for i, p := range series {
				<-time.After(p.pause)
				status = p.status
				answer, began := httptest.NewRecorder(), time.Now()
				h.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, p.path, nil))
				if took := time.Since(began); took != p.takes || answer.Code != p.status {
					t.Errorf("%s: probe %d: %d after %v, want %d after %v", name, i, answer.Code, took, p.status, p.takes)
				}
			}
		})
	}
}

// TestHoldEnds: a held answer delays no shutdown, and a probe that was given up counts as no success.
func TestHoldEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		process, stop := context.WithTimeout(t.Context(), 5*time.Second)
		defer stop()
		h := Hold(process, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		for i, c := range []struct{ timeout, takes time.Duration }{{time.Hour, 0}, {time.Second, time.Second}, {time.Hour, 0}, {time.Hour, 4 * time.Second}} {
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			began := time.Now()
			h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/readyz?"+HeldParameter, nil))
			cancel()
			if took := time.Since(began); took != c.takes {
				t.Errorf("probe %d took %v, want %v", i, took, c.takes)
			}
		}
	})
}
