package nodefailure

import (
	"fmt"
	"testing"
	"time"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/sys/gotune"
)

// TestManyVolumes: pods wait for this decision. With a search of all PersistentVolumes for each
// pair of volume and attachment, it takes many seconds.
func TestManyVolumes(t *testing.T) {
	const all, attached = 5000, 500
	s := lost(time.Minute)
	s.Volumes, s.PVs, s.Attachments, s.Pods = nil, nil, nil, nil
	for i := range all {
		name := fmt.Sprint("v", i)
		v := volume(name)
		if i%(all/attached) != 0 {
			v.Spec.Attachment.Node = "live"
		}
		s.Volumes, s.PVs = append(s.Volumes, *v), append(s.PVs, persistent(name, name))
		s.Attachments = append(s.Attachments, attachment(v1alpha1.DriverName, name, v.Spec.Attachment.Node))
	}
	before := gotune.CPU()
	plan := Decide(s)
	if used := gotune.CPU() - before; len(plan.Withdraw) != attached || used > 500*time.Millisecond {
		t.Errorf("%d withdrawals in %v of CPU time, want %d in a few milliseconds", len(plan.Withdraw), used, attached)
	}
}
