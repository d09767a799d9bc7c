package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/cask-storage/cask/api/v1alpha1"
)

var descRemaining = prometheus.NewDesc("cask_volume_source_remaining_bytes", "What a restore or clone has not copied from its snapshot or backup yet.",
	[]string{"volume", "source"}, nil)

func init() { described = append(described, descRemaining) }

func (w writer) source(v *v1alpha1.Volume) {
	if !v.Copying() {
		return
	}
	left, kind := v.Spec.Source.Size, "snapshot"
	if s := v.Status.Source; s != nil && s.Remaining != nil {
		left = *s.Remaining
	}
	if v.Spec.Source.FromBackup() {
		kind = "backup"
	}
	w.gauge(descRemaining, float64(left.Value()), v.Name, kind)
}
