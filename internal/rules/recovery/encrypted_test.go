package recovery_test

import (
	"strings"
	"testing"

	"github.com/cask-storage/cask/internal/rules/inspection"
	"github.com/cask-storage/cask/internal/rules/recovery"
)

// The extent of a replaced replica has missed a key change, and its key was pruned.
func TestReplacedExtentWithPrunedKey(t *testing.T) {
	w := &world{disks: disksOf("v", "r0", "r1", "r2")}
	old := w.addReplaced()
	old.record, old.Report = nil, inspection.Report{Extent: old.Name(), Error: "the key is missing", KeyID: "0123456789abcdef"}
	if v := w.decide(t).Volumes[0]; v.Action == recovery.Blocked && !strings.Contains(v.Reason, "--without") {
		t.Errorf("all voters are readable, and the only advice is: %s", v.Reason)
	}
}
