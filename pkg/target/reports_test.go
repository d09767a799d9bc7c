package target

import (
	"encoding/json"
	"testing"

	"github.com/cask-storage/cask/pkg/store"
)

// A volume that is being filled changes its status seldom, but at once for a new key.
func TestStoreReports(t *testing.T) {
	var s storeReports
	hear := func(r store.Report) (changed bool) {
		b, err := json.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		published := s.last
		before, known := published["r0"]
		s.hear(1, "r0", b)
		if after, ok := published["r0"]; after != before || ok != known {
			t.Fatal("a published status has changed")
		}
		return s.last["r0"] != before
	}
	changes := 0
	for gib := range uint64(1000) {
		if hear(store.Report{Data: (1000 + gib) << 30}) {
			changes++
		}
	}
	if changes < 30 || changes > 40 || !hear(store.Report{Data: 1999 << 30, KeyID: "a"}) {
		t.Errorf("%d changes while the data doubled; then %+v", changes, s.last)
	}
	if s.flags(reportInterval, "r0") != 0 || s.flags(1+reportInterval, "r0") == 0 || s.flags(1, "r1") == 0 {
		t.Error("reports are asked for at the wrong times")
	}
}
