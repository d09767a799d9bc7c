package poolnode

import (
	"testing"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/pkg/ioc"
)

func TestMissingExtents(t *testing.T) {
	disk := func(state string) *[]v1alpha1.PoolDisk { return &[]v1alpha1.PoolDisk{{ID: "d", State: state}} }
	for name, c := range map[string]struct {
		phase string
		seen  observation
		want  int
	}{
		"there":                   {v1alpha1.PhaseAsleep, observation{extents: []ioc.Extent{{Name: "v-r0"}}}, 0},
		"gone":                    {v1alpha1.PhaseAsleep, observation{}, 1},
		"damaged":                 {v1alpha1.PhaseAsleep, observation{extents: []ioc.Extent{{Name: "v-r0", Fault: ioc.CodeForeign}}}, 1},
		"not created yet":         {v1alpha1.PhaseAwake, observation{}, 0},
		"gone from its disk":      {v1alpha1.PhaseAsleep, observation{disks: disk(v1alpha1.DiskReady)}, 1},
		"its disk is not open":    {v1alpha1.PhaseAsleep, observation{disks: disk(v1alpha1.DiskStarting)}, 0},
		"its disk is out of view": {v1alpha1.PhaseAsleep, observation{disks: disk(v1alpha1.DiskMissing)}, 0},
	} {
		v := volumeOn("n1")
		v.Status.Voters, v.Status.Sleep = []string{"r0", "r1"}, &v1alpha1.VolumeSleep{Phase: c.phase}
		if c.seen.disks != nil {
			v.Status.Replicas[0].Disk = "d"
		}
		if got := searchExtents(base, c.seen, []v1alpha1.Volume{v}).Missing; len(got) != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
