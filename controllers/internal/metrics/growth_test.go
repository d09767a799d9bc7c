package metrics

import (
	"testing"

	"github.com/cask-storage/cask/api/v1alpha1"
)

func TestGrowth(t *testing.T) {
	growing, fixed := volume("a", v1alpha1.VolumeHealthy, in), volume("b", v1alpha1.VolumeHealthy, in)
	condition(growing, v1alpha1.ConditionGrowable, "Unknown", v1alpha1.ReasonExpanding)
	expect(t, scrape(t, growing, fixed), "cask_volume_growth", `cask_volume_growth{reason="Expanding",volume="a"} 1`)
}
