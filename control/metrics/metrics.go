// Package metrics exports a node's state to Prometheus. State is read at each
// scrape and not stored; only events are counted here.
package metrics

import (
	"net/http"
	"regexp"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"haven/agents/ipvs/director/status"
	"haven/checks"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/control/alerts"
	"haven/control/health"
)

// Source provides the values for a scrape. Its functions are called
// concurrently and must not block. Nil functions are skipped.
type Source struct {
	Version   string
	Status    func() api.Status
	Links     func() []health.Link
	Directors func() []status.Director
	Checks    func() checks.Stats
	Alerts    func() []alerts.Count
}

// Metrics holds the metrics of one daemon. It is safe for concurrent use.
type Metrics struct {
	registry   *prometheus.Registry
	late       prometheus.Histogram
	checksLate prometheus.Histogram
	operations *prometheus.HistogramVec
	moves      *prometheus.CounterVec
	failovers  *prometheus.CounterVec
	repairs    *prometheus.CounterVec

	mu     sync.Mutex
	owners map[string]string // the newest owner of each group
}

// New makes the metrics of a daemon.
func New(s Source) *Metrics {
	m := &Metrics{
		registry: prometheus.NewRegistry(),
		owners:   map[string]string{},
		late: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "haven_loop_lateness_seconds",
			Help:    "Scheduling latency of the daemon's event loop.",
			Buckets: prometheus.ExponentialBuckets(.00025, 2, 15),
		}),
		checksLate: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "haven_check_lateness_seconds",
			Help:    "Delay between the scheduled and the actual start of a probe.",
			Buckets: []float64{.001, .005, .01, .025, .05, .1, .2, .5, 1, 5},
		}),
		operations: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "haven_operation_duration_seconds",
			Help:    "Duration of resource agent operations.",
			Buckets: []float64{.005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 120, 300},
		}, []string{"agent", "action", "outcome"}),
		moves: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "haven_group_moves_total",
			Help: "Switchovers and failovers of a group since this daemon started.",
		}, []string{"group"}),
		failovers: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "haven_group_failovers_total",
			Help: "Moves of a group that a fault has caused, since this daemon started.",
		}, []string{"group"}),
		repairs: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "haven_director_repairs_total",
			Help: "External changes to the IPVS table that were reverted since this daemon started.",
		}, []string{"director"}),
	}
	// The default figures of the heap include garbage, which hides a leak.
	liveHeap := collectors.WithGoCollectorRuntimeMetrics(collectors.GoRuntimeMetricsRule{Matcher: regexp.MustCompile(`^/gc/heap/live:bytes$`)})
	m.registry.MustRegister(m.late, m.checksLate, m.operations, m.moves, m.failovers, m.repairs, &collector{s, m.moves},
		collectors.NewGoCollector(liveHeap), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// ObserveLateness records how late the daemon's loop woke up.
func (m *Metrics) ObserveLateness(by time.Duration) { m.late.Observe(by.Seconds()) }

// ProbeBegan records how late a probe of a real server began.
func (m *Metrics) ProbeBegan(late time.Duration) { m.checksLate.Observe(late.Seconds()) }

// ObserveOperation records how long an operation of a resource agent has taken.
func (m *Metrics) ObserveOperation(op protocol.Operation, outcome api.Outcome, took time.Duration) {
	m.operations.WithLabelValues(op.Resource.Agent, string(op.Action), string(outcome)).Observe(took.Seconds())
}

// CountMove counts a group that has gone from one node to another.
func (m *Metrics) CountMove(group string) { m.moves.WithLabelValues(group).Inc() }

// ObserveNotice ends the counters of groups that were removed. Each would otherwise be exported until the daemon ends.
func (m *Metrics) ObserveNotice(n api.Notice) {
	if n.Kind != api.NoticeForget {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for group := range n.Groups() {
		m.moves.DeleteLabelValues(group)
		m.failovers.DeleteLabelValues(group)
		delete(m.owners, group)
	}
}

// CountRepair counts one repair of a director's table after an external change.
func (m *Metrics) CountRepair(director string) { m.repairs.WithLabelValues(director).Inc() }

// Handler serves all metrics. It skips invalid ones, so that one bad value
// does not hide the rest.
func (m *Metrics) Handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{
		ErrorHandling: promhttp.ContinueOnError, MaxRequestsInFlight: 8, Timeout: 5 * time.Second})
}
