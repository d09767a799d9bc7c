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
	m.Handle("GET /metrics", promhttp.HandlerFor(d.metrics(), promhttp.HandlerOpts{}))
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

func (d *daemon) metrics() *prometheus.Registry {
	opts := func(name, help string) prometheus.Opts {
		return prometheus.Opts{Name: name, Help: help, ConstLabels: prometheus.Labels{"volume": d.Share.Volume}}
	}
	r := prometheus.NewRegistry()
	r.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts(opts("cask_share_serving", "Whether the NFS server of the share answers.")), d.serving),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts(opts("cask_share_connections", "Connections of NFS clients.")),
			func() float64 { return float64(d.Counts().Connections) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts(opts("cask_share_refused_total", "Connections without the key, a listed ID or an allowed address.")),
			func() float64 { return float64(d.Counts().Refused) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts(opts("cask_share_server_starts_total", "Starts of the NFS server in this container.")), func() float64 {
			d.mu.Lock()
			defer d.mu.Unlock()
			return float64(d.starts)
		}))
	return r
}
