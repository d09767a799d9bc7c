package metrics

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/bin"
)

// TestVolumeInTheBin: it has none of the series that alerts on volumes use, and gives up its claim's name.
func TestVolumeInTheBin(t *testing.T) {
	v := volume("pvc-1", v1alpha1.VolumeAsleep, off)
	v.Spec.KeepDeleted = &metav1.Duration{Duration: time.Hour}
	bin.Put(v, nil, time.Unix(1000, 0))
	condition(v, v1alpha1.ConditionServing, "False", "CannotWake")
	condition(v, v1alpha1.ConditionDeleting, "False", v1alpha1.ReasonInRecycleBin)
	expect(t, scrape(t, v), "cask_volume_",
		`cask_volume_info{claim_namespace="",persistentvolumeclaim="",volume="pvc-1"} 1`,
		`cask_volume_purge_timestamp_seconds{claim_namespace="shop",persistentvolumeclaim="data",volume="pvc-1"} 4600`,
		`cask_volume_size_bytes{volume="pvc-1"} 1.073741824e+09`,
		`cask_volume_spec_replicas{volume="pvc-1"} 1`,
		`cask_volume_state{state="Asleep",volume="pvc-1"} 1`)
}
