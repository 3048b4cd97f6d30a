package saga

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics are the counters of an executor or a relay.
type metrics struct {
	outcomes      *prometheus.CounterVec
	compensations *prometheus.CounterVec
	givenUp       *prometheus.CounterVec
	hanging       prometheus.Gauge
}

// newMetrics labels the shared metrics with by, "executor" or "relay", so that both can use one Prometheus registry.
func newMetrics(by string) metrics {
	label := prometheus.Labels{"by": by}
	m := metrics{
		outcomes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "jetmesh_saga_executions_total",
			Help: "Executions by result: committed, failed (fully undone), left (some steps could not be undone), unknown (Postgres did not confirm the commit), repeated (the ID was known).",
		}, []string{"outcome"}),
		compensations: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "jetmesh_saga_compensations_total", ConstLabels: label,
			Help: "Step compensations by action, by origin (executor: the live rollback; relay) and by result: ok, failed.",
		}, []string{"code", "result"}),
		givenUp: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "jetmesh_saga_calls_given_up_total", ConstLabels: label,
			Help: "Calls of Forward, Lookup or Compensate that ignored their context and were given up, by action.",
		}, []string{"code"}),
		hanging: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "jetmesh_saga_calls_hanging", ConstLabels: label,
			Help: "Calls that were given up and have not returned.",
		}),
	}
	for _, outcome := range []string{"committed", "failed", "left", "unknown", "repeated"} {
		m.outcomes.WithLabelValues(outcome)
	}
	return m
}

func (m metrics) countExecution(repeated bool, err error) {
	outcome := "committed"
	switch {
	case repeated:
		outcome = "repeated"
	case errors.Is(err, ErrOutcomeUnknown):
		outcome = "unknown"
	case errors.As(err, new(*CompensationError)):
		outcome = "left"
	case err != nil:
		outcome = "failed"
	}
	m.outcomes.WithLabelValues(outcome).Inc()
}

func (m metrics) countCompensation(code, state string) {
	result := "ok"
	if state != StepCompensated {
		result = "failed"
	}
	m.compensations.WithLabelValues(code, result).Inc()
}

// Collector exports the executor's Prometheus metrics. Register it once; a second executor in one registry needs
// [prometheus.WrapRegistererWith]. Without Config.InMemory it includes [Relay.Collector].
func (x *Executor) Collector() prometheus.Collector {
	all := collectors{x.metrics.outcomes, actionMetrics{x.metrics, x.actions}}
	if x.relay != nil {
		all = append(all, x.relay.Collector())
	}
	return all
}

// actionMetrics exports the per-action series. Each scrape first creates missing series at 0, so that actions
// registered later appear too.
type actionMetrics struct {
	metrics
	actions serviceActions
}

func (m actionMetrics) Describe(ch chan<- *prometheus.Desc) {
	collectors{m.compensations, m.givenUp, m.hanging}.Describe(ch)
}

func (m actionMetrics) Collect(ch chan<- prometheus.Metric) {
	for _, code := range m.actions.storedCodes() {
		m.compensations.WithLabelValues(code, "ok")
		m.compensations.WithLabelValues(code, "failed")
		m.givenUp.WithLabelValues(code)
	}
	collectors{m.compensations, m.givenUp, m.hanging}.Collect(ch)
}

type collectors []prometheus.Collector

func (c collectors) Describe(ch chan<- *prometheus.Desc) {
	for _, one := range c {
		one.Describe(ch)
	}
}

func (c collectors) Collect(ch chan<- prometheus.Metric) {
	for _, one := range c {
		one.Collect(ch)
	}
}
