package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/cask-storage/cask/api/v1alpha1"
)

var (
	descData  = prometheus.NewDesc("cask_volume_data_bytes", "Size of the volume's records that have data.", []string{"volume"}, nil)
	descSaved = prometheus.NewDesc("cask_volume_saved_bytes", "Space that compression or deduplication saves on each replica.", []string{"volume", "by"}, nil)
)

func init() { described = append(described, descData, descSaved) }

func (w writer) savings(v *v1alpha1.Volume) {
	if s := v.Status.Savings; s != nil {
		w.gauge(descData, float64(s.DataBytes), v.Name)
		w.gauge(descSaved, float64(s.CompressionBytes), v.Name, "compression")
		w.gauge(descSaved, float64(s.DeduplicationBytes), v.Name, "deduplication")
	}
}
