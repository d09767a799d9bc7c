package limit

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/cask-storage/cask/pkg/block"
)

var (
	descLimit   = prometheus.NewDesc("cask_volume_limit", "A limit in effect, in operations or bytes per second.", []string{"volume", "limit"}, nil)
	descAtLimit = prometheus.NewDesc("cask_volume_throttled_seconds_total", "Time in which at least one request waited for a limit.", []string{"volume"}, nil)
	descWaited  = prometheus.NewDesc("cask_volume_limit_wait_seconds_total", "Sum of the times that requests waited for a limit.", []string{"volume", "op"}, nil)
	descDelayed = prometheus.NewDesc("cask_volume_limit_delayed_total", "Requests that waited for a limit.", []string{"volume", "op"}, nil)
	descQueued  = prometheus.NewDesc("cask_volume_limit_queued_requests", "Requests that wait for a limit now.", []string{"volume", "op"}, nil)
	descEarly   = prometheus.NewDesc("cask_volume_limit_exceeded_total", "Requests that could not wait any longer, and passed above a limit.", []string{"volume", "op"}, nil)
)

// collector has the metrics of a Limiter.
type collector struct {
	limiter *Limiter
	volume  string
}

// Collector returns the metrics. A volume has none until it gets a limit.
func (l *Limiter) Collector(volume string) prometheus.Collector { return collector{l, volume} }

func (collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descLimit, descAtLimit, descWaited, descDelayed, descQueued, descEarly} {
		ch <- d
	}
}

func (c collector) Collect(ch chan<- prometheus.Metric) {
	l := c.limiter
	l.mu.Lock()
	rates, lanes := l.limits.Rates(), map[block.Op]lane{block.OpRead: l.schedule.reads, block.OpWrite: l.schedule.writes}
	l.mu.Unlock()
	atLimit := l.TimeAtLimit()
	if len(rates) == 0 && atLimit == 0 {
		return
	}
	for _, r := range rates {
		ch <- prometheus.MustNewConstMetric(descLimit, prometheus.GaugeValue, float64(r.PerSecond), c.volume, r.Name)
	}
	ch <- prometheus.MustNewConstMetric(descAtLimit, prometheus.CounterValue, atLimit.Seconds(), c.volume)
	for op, lane := range lanes {
		ch <- prometheus.MustNewConstMetric(descWaited, prometheus.CounterValue, lane.waited.Seconds(), c.volume, op.String())
		ch <- prometheus.MustNewConstMetric(descDelayed, prometheus.CounterValue, float64(lane.delayed), c.volume, op.String())
		ch <- prometheus.MustNewConstMetric(descQueued, prometheus.GaugeValue, float64(len(lane.queue)), c.volume, op.String())
		ch <- prometheus.MustNewConstMetric(descEarly, prometheus.CounterValue, float64(lane.early), c.volume, op.String())
	}
}
