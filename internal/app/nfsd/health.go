//go:build linux

package nfsd

import (
	"net/http"
	"net/netip"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// routes answer from memory. A probe that touched the volume would restart the server whenever that waits.
func (d *daemon) routes() http.Handler {
	m := http.NewServeMux()
	m.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	m.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if d.serving() == 0 {
			http.Error(w, "the NFS server does not run; see the log", http.StatusServiceUnavailable)
		}
	})
	m.HandleFunc("GET /serving", d.holdWhileServing)
	metrics := prometheus.NewRegistry()
	metrics.MustRegister(prometheus.CollectorFunc(d.collect))
	m.Handle("GET /metrics", promhttp.HandlerFor(metrics, promhttp.HandlerOpts{}))
	return m
}

func (d *daemon) serving() float64 {
	if phase, _ := d.readPhase(); phase.Generation == 0 {
		return 0
	}
	return 1
}

// holdWhileServing is for the SMB container, which must take no lock that an NFS client may reclaim.
func (d *daemon) holdWhileServing(w http.ResponseWriter, r *http.Request) {
	phase, changed := d.readPhase()
	if from, _ := netip.ParseAddrPort(r.RemoteAddr); !from.Addr().IsLoopback() {
		http.NotFound(w, r)
		return
	}
	if !phase.AfterGrace {
		http.Error(w, "NFS clients may still reclaim their locks", http.StatusServiceUnavailable)
		return
	}
	_ = http.NewResponseController(w).Flush() // the context tells of a failure
	select {
	case <-changed:
	case <-r.Context().Done():
	}
}

var (
	labels          = []string{"volume"}
	servingDesc     = prometheus.NewDesc("cask_share_serving", "Whether the NFS server of the share answers.", labels, nil)
	connectionsDesc = prometheus.NewDesc("cask_share_connections", "Connections of NFS clients.", labels, nil)
	refusedDesc     = prometheus.NewDesc("cask_share_refused_total", "Connections without the key, a listed ID or an allowed address.", labels, nil)
	startsDesc      = prometheus.NewDesc("cask_share_server_starts_total", "Starts of the NFS server in this container.", labels, nil)
)

func (d *daemon) collect(to chan<- prometheus.Metric) {
	d.mu.Lock()
	starts := d.starts
	d.mu.Unlock()
	counts, volume := d.Counts(), d.Share.Volume
	to <- prometheus.MustNewConstMetric(servingDesc, prometheus.GaugeValue, d.serving(), volume)
	to <- prometheus.MustNewConstMetric(connectionsDesc, prometheus.GaugeValue, float64(counts.Connections), volume)
	to <- prometheus.MustNewConstMetric(refusedDesc, prometheus.CounterValue, float64(counts.Refused), volume)
	to <- prometheus.MustNewConstMetric(startsDesc, prometheus.CounterValue, float64(starts), volume)
}
