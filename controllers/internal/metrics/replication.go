package metrics

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/api/meta"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cask-storage/cask/api/v1alpha1"
)

var (
	ofReplication = []string{"replication", "claim_namespace"}

	descReplicationPhase    = prometheus.NewDesc("cask_replication_phase", "1 for the phase that the Replication is in, 0 for the others.", slices.Concat(ofReplication, []string{"phase"}), nil)
	descReplicationReady    = prometheus.NewDesc("cask_replication_ready", "1 while the Replication publishes or applies each point.", ofReplication, nil)
	descReplicationInterval = prometheus.NewDesc("cask_replication_interval_seconds", "Time from one point to the next, as the spec asks for it.", ofReplication, nil)
	descReplicationLag      = prometheus.NewDesc("cask_replication_lag_seconds", "Age of the newest point that this site has published or applied; 0 while the primary is idle.", ofReplication, nil)
	descReplicationPoint    = prometheus.NewDesc("cask_replication_point_timestamp_seconds", "Time of the newest point in the store or at this site, Unix time.", slices.Concat(ofReplication, []string{"place"}), nil)
)

func init() {
	described = append(described, descReplicationPhase, descReplicationReady, descReplicationInterval, descReplicationLag, descReplicationPoint)
}

func (c *collector) collectReplications(ctx context.Context, w writer) {
	var all v1alpha1.ReplicationList
	if err := c.cache.List(ctx, &all, client.UnsafeDisableDeepCopy); err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "the metrics of Replications are missing in this scrape")
	}
	for i := range all.Items {
		w.replication(&all.Items[i], time.Now())
	}
}

func (w writer) replication(r *v1alpha1.Replication, now time.Time) {
	st := &r.Status
	for _, phase := range v1alpha1.ReplicationPhases() {
		w.gauge(descReplicationPhase, boolean(phase == st.Phase), r.Name, r.Namespace, phase)
	}
	w.gauge(descReplicationReady, boolean(meta.IsStatusConditionTrue(st.Conditions, v1alpha1.ConditionReady)), r.Name, r.Namespace)
	w.gauge(descReplicationInterval, r.Interval().Seconds(), r.Name, r.Namespace)
	w.gauge(descReplicationLag, r.Lag(now).Seconds(), r.Name, r.Namespace)
	if st.Stored != nil && st.Stored.Time != nil {
		w.gauge(descReplicationPoint, float64(st.Stored.Time.Unix()), r.Name, r.Namespace, "store")
	}
	if st.Point != nil && st.Point.Time != nil {
		w.gauge(descReplicationPoint, float64(st.Point.Time.Unix()), r.Name, r.Namespace, "site")
	}
}
