package metrics

import (
	"math"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/rules/bin"
)

var descPurgeTime = prometheus.NewDesc("cask_volume_purge_timestamp_seconds", "When a volume in the recycle bin is purged; +Inf if only by hand.",
	[]string{"volume", "persistentvolumeclaim", "claim_namespace"}, nil)

func init() { described = append(described, descPurgeTime) }

func (w writer) deleted(v *v1alpha1.Volume) {
	if !bin.Holds(v) {
		return
	}
	at := math.Inf(1)
	if until, expires := bin.Until(v); expires {
		at = float64(until.Unix())
	}
	namespace, claim, _ := strings.Cut(v.Spec.Claim, "/")
	w.gauge(descPurgeTime, at, v.Name, claim, namespace)
}
