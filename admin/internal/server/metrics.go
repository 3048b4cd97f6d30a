package server

import (
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/admin/internal/spec"
)

// metrics collects the API's Prometheus metrics. Dashboards and alerts depend on their names.
type metrics struct {
	requests      *prometheus.CounterVec
	seconds       *prometheus.HistogramVec
	auditFailures prometheus.Counter
	others        []prometheus.Collector
}

func newMetrics(operations []*spec.Operation, more ...prometheus.Collector) *metrics {
	m := &metrics{
		others: more,
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "jetmesh_admin_requests_total",
			Help: "Requests to the admin API that were answered."}, []string{"operation", "status"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "jetmesh_admin_request_seconds",
			Help: "Time to answer a request to the admin API.", Buckets: []float64{.005, .01, .025, .05, .1, .25, .5, 1, 2.5, 10}}, []string{"operation"}),
		auditFailures: prometheus.NewCounter(prometheus.CounterOpts{Name: "jetmesh_admin_audit_failures_total",
			Help: "Entries that could not be written to the audit log."}),
	}
	for _, op := range operations { // create the expected series at 0, so that they exist before the first request
		for _, status := range slices.Concat(op.SuccessStatuses, []string{"500", "503"}) {
			m.requests.WithLabelValues(op.ID, status)
		}
	}
	return m
}

func (m *metrics) parts() []prometheus.Collector {
	return append([]prometheus.Collector{m.requests, m.seconds, m.auditFailures}, m.others...)
}

// Describe implements [prometheus.Collector].
func (m *metrics) Describe(to chan<- *prometheus.Desc) {
	for _, p := range m.parts() {
		p.Describe(to)
	}
}

// Collect implements [prometheus.Collector].
func (m *metrics) Collect(to chan<- prometheus.Metric) {
	for _, p := range m.parts() {
		p.Collect(to)
	}
}

func (m *metrics) observe(op *spec.Operation, status int, took time.Duration) {
	name := "none"
	if op != nil {
		name = op.ID
	}
	m.requests.WithLabelValues(name, strconv.Itoa(status)).Inc()
	m.seconds.WithLabelValues(name).Observe(took.Seconds())
}
