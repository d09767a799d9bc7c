package replica

import (
	"fmt"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/cask-storage/cask/internal/sys/version"
	"github.com/cask-storage/cask/pkg/internal/latency"
	"github.com/cask-storage/cask/pkg/store"
)

var (
	descScrub      = prometheus.NewDesc("cask_scrub_bytes", "Progress of the current or the last scrub.", []string{"volume", "replica", "part"}, nil)
	descScrubbing  = prometheus.NewDesc("cask_scrub_running", "1 while a scrub is running and not paused.", []string{"volume", "replica"}, nil)
	descScrubBad   = prometheus.NewDesc("cask_scrub_errors", "Blocks that the current or the last scrub could not read.", []string{"volume", "replica"}, nil)
	descScrubEnded = prometheus.NewDesc("cask_scrub_ended_seconds", "When the last scrub ended, Unix time; 0 if there was none.", []string{"volume", "replica"}, nil)
	descSize       = prometheus.NewDesc("cask_replica_size_bytes", "Space that the replica can use.", []string{"volume", "replica"}, nil)
	descUsed       = prometheus.NewDesc("cask_replica_used_bytes", "Space that the replica uses, including snapshots and ZFS metadata.", []string{"volume", "replica"}, nil)
	descWaiting    = prometheus.NewDesc("cask_replica_requests_waiting", "Requests of the target that the replica has received but not started.", []string{"volume", "replica"}, nil)
	descUnreadable = prometheus.NewDesc("cask_replica_unreadable_bytes", "Bytes that are known to be unreadable on this replica.", []string{"volume", "replica"}, nil)
)

func newLatencies(of Identity) *latency.Histograms {
	return latency.New(prometheus.HistogramOpts{Name: "cask_replica_operation_duration_seconds",
		Help: "Latency of the replica's store for a read, a batch of writes or a flush.", ConstLabels: prometheus.Labels{"volume": of.Volume, "replica": of.Replica}})
}

// collector provides a Server's metrics.
type collector struct{ s *Server }

// Describe implements prometheus.Collector.
func (c collector) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(c, ch) }

// Collect implements prometheus.Collector.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	s := c.s
	id := s.core.cfg.Identity
	gauge := func(d *prometheus.Desc, x float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, x, append([]string{id.Volume, id.Replica}, labels...)...)
	}
	gauge(descUnreadable, float64(s.core.Damage().Bytes()))
	gauge(descWaiting, float64(s.waiting.Load()))
	if space, ok := s.space(); ok {
		gauge(descSize, float64(space.Size))
		gauge(descUsed, float64(space.Used))
	}
	st, ok := s.ScrubStatus()
	if !ok {
		return
	}
	running, ended := 0.0, 0.0
	if st.Running && !st.Paused {
		running = 1
	}
	if !st.Ended.IsZero() {
		ended = float64(st.Ended.Unix())
	}
	gauge(descScrub, float64(st.Done), "done")
	gauge(descScrub, float64(st.Total), "total")
	gauge(descScrubbing, running)
	gauge(descScrubBad, float64(st.Errors))
	gauge(descScrubEnded, ended)
}

// storeAs returns the replica's store, if it has one that implements T. It locks Server.mu.
func storeAs[T any](s *Server) (T, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x, ok := s.core.store.(T)
	return x, ok
}

// space returns false when the replica has no store, or one without an extent.
func (s *Server) space() (store.Space, bool) {
	x, ok := storeAs[store.Sized](s)
	if !ok {
		return store.Space{}, false
	}
	space, err := x.Space()
	return space, err == nil
}

// Handler serves /metrics, /healthz and /readyz. When the replica has failed, the last
// two answer 503 and the reason. A failed replica ends by itself; if it does not, a
// supervisor that checks /healthz should end it. A slow replica has not failed.
func (s *Server) Handler() http.Handler {
	reg := prometheus.NewRegistry()
	reg.MustRegister(collector{s}, s.core.latencies, version.Collector("replica"))
	mux := http.NewServeMux()
	mux.Handle("/metrics", promhttp.HandlerFor(reg, promhttp.HandlerOpts{}))
	for _, path := range []string{"/healthz", "/readyz"} {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			if err := s.Ready(); err != nil {
				w.WriteHeader(http.StatusServiceUnavailable)
				fmt.Fprintln(w, err)
				return
			}
			fmt.Fprintln(w, "ok")
		})
	}
	return mux
}
