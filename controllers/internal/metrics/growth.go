package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cask-storage/cask/api/v1alpha1"
)

var descGrowth = prometheus.NewDesc("cask_volume_growth", "1 for the state of a volume whose claim grows automatically.", []string{"volume", "reason"}, nil)

func init() { described = append(described, descGrowth) }

func (w writer) growth(v *v1alpha1.Volume) {
	if c := meta.FindStatusCondition(v.Status.Conditions, v1alpha1.ConditionGrowable); c != nil {
		w.gauge(descGrowth, 1, v.Name, c.Reason)
	}
}
