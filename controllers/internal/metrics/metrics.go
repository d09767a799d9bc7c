// Package metrics tells Prometheus what the operator knows of volumes, pools and pods,
// also while a target is down.
//
// Only the operator that leads has these metrics, so each series exists once, and
// sums need no care. cask_build_info is the exception: every operator has it.
//
// Each scrape reads the cache and makes no call to the API server. Prometheus may
// scrape several times at once.
package metrics

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/metrics"

	"github.com/cask-storage/cask/api/v1alpha1"
	"github.com/cask-storage/cask/internal/sys/version"
)

// patience is how long a scrape waits for a cache that is being filled. Prometheus
// waits 10 seconds by default.
const patience = 5 * time.Second

// Setup adds the metrics to those of the manager.
func Setup(mgr ctrl.Manager) error {
	cached := func(ctx context.Context) prometheus.Collector { return &collector{ctx, mgr.GetClient()} }
	always := func(context.Context) prometheus.Collector { return version.Collector("operator") }
	for _, r := range []registration{{collector: cached, leader: true}, {collector: always}} {
		r.registry = metrics.Registry
		if err := mgr.Add(r); err != nil {
			return fmt.Errorf("add metrics: %w", err)
		}
	}
	return nil
}

// registration keeps a collector in the registry while the manager runs it.
type registration struct {
	registry  prometheus.Registerer
	collector func(context.Context) prometheus.Collector
	leader    bool
}

// NeedLeaderElection is asked by the manager.
func (r registration) NeedLeaderElection() bool { return r.leader }

// Start is called by the manager, once this operator leads if that is needed.
func (r registration) Start(ctx context.Context) error {
	c := r.collector(ctx)
	if err := r.registry.Register(c); err != nil {
		return fmt.Errorf("register metrics: %w", err)
	}
	<-ctx.Done()
	r.registry.Unregister(c)
	return nil
}

// collector makes the metrics of all that is in the cache.
type collector struct {
	ctx   context.Context // of the manager: a scrape has none
	cache client.Reader
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range described {
		ch <- d
	}
}

// Collect implements prometheus.Collector. Without a cache there are no metrics, which
// is an alert of its own; an error here would take all others of the operator along.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(c.ctx, patience)
	defer cancel()
	var (
		volumes  v1alpha1.VolumeList
		pools    v1alpha1.StoragePoolList
		pods     corev1.PodList
		policies v1alpha1.ProtectionPolicyList
	)
	for _, list := range []client.ObjectList{&volumes, &pools, &pods, &policies} {
		// What is read here is not changed, so it needs no copy.
		if err := c.cache.List(ctx, list, client.UnsafeDisableDeepCopy); err != nil {
			ctrl.LoggerFrom(ctx).Error(err, "the metrics of volumes and pools are missing in this scrape")
			return
		}
	}
	w := writer(ch)
	for i := range volumes.Items {
		w.volume(&volumes.Items[i])
	}
	for i := range pools.Items {
		w.pool(&pools.Items[i])
	}
	w.pods(pods.Items)
	c.collectBackups(ctx, w)
	w.policies(policies.Items)
	c.collectProof(ctx, w, policies.Items)
	c.collectReplications(ctx, w)
}

// described are all metrics of a collector.
var described []*prometheus.Desc

// writer hands metrics to the registry.
type writer chan<- prometheus.Metric

func (w writer) gauge(d *prometheus.Desc, value float64, labels ...string) {
	for i := range labels {
		labels[i] = strings.ToValidUTF8(labels[i], "\uFFFD") // others are refused, with the whole scrape
	}
	w <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
}

func boolean(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
