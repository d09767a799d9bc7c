package target

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func askReady(tg *Target) int {
	w := httptest.NewRecorder()
	tg.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/readyz", nil))
	return w.Code
}

// The first probe comes before the target serves. It gets a yes, unless the start takes too long.
func TestFirstProbeWaitsForTheStart(t *testing.T) {
	s := newSetup(t, 3)
	tg, end := s.target(t, "t1")
	if code := askReady(tg); code != http.StatusOK && time.Since(tg.start) < startTime {
		t.Errorf("status %d after %v", code, time.Since(tg.start))
	}
	if err := end(); err != nil {
		t.Error(err)
	}
	stuck := New(tg.cfg) // it never runs
	stuck.start = stuck.start.Add(-startTime)
	if code := askReady(stuck); code != http.StatusServiceUnavailable {
		t.Errorf("a target that does not serve: status %d", code)
	}
}
