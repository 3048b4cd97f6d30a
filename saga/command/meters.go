package command

import "github.com/prometheus/client_golang/prometheus"

// How an attempt ended, as a label. Dashboards and alerts know these names.
const (
	attemptSucceeded = iota // the handler returned nil
	attemptFailed           // another attempt follows
	attemptExhausted        // none follows
	attemptUncounted        // cut off at a shutdown, or somebody else had decided
)

var attemptOutcomes = [...]string{"succeeded", "failed", "exhausted", "uncounted"}

// noHandler labels commands for whose type no handler is registered. No command type has parentheses.
const noHandler = "(none)"

// meters are an executor's metrics. Labels come from the registered handlers, never from commands.
type meters struct {
	outcomes *prometheus.CounterVec
	duration *prometheus.HistogramVec
	running  *prometheus.GaugeVec
}

func newMeters() meters {
	labels := []string{"consumer", "command_type"}
	return meters{
		outcomes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "jetmesh_command_outcomes_total",
			Help: "Attempts at compensation commands by result: succeeded, failed (will be retried), exhausted (no retry left), uncounted (cancelled at shutdown, or the claim was lost).",
		}, append(labels, "outcome")),
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "jetmesh_command_duration_seconds",
			Help: "Command handler duration in seconds, for successes and failures.",
			// Those of event handlers.
			Buckets: []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300, 600},
		}, labels),
		running: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "jetmesh_commands_running", Help: "Running command handlers, including those that were abandoned at their timeout and have not returned.",
		}, labels),
	}
}

// Collector exports the executor's Prometheus metrics. Register it once; a second executor in one process needs
// [prometheus.WrapRegistererWith]. A scrape queries no server.
func (x *Executor) Collector() prometheus.Collector { return collector{&x.meters} }

type collector struct{ m *meters }

func (c collector) all() []prometheus.Collector {
	return []prometheus.Collector{c.m.outcomes, c.m.duration, c.m.running}
}

func (c collector) Describe(ch chan<- *prometheus.Desc) {
	for _, v := range c.all() {
		v.Describe(ch)
	}
}

func (c collector) Collect(ch chan<- prometheus.Metric) {
	for _, v := range c.all() {
		v.Collect(ch)
	}
}

// typeMeters are those of one command type.
type typeMeters struct {
	outcomes [len(attemptOutcomes)]prometheus.Counter
	duration prometheus.Observer
	running  prometheus.Gauge
}

func (m *meters) of(consumer, commandType string) *typeMeters {
	t := &typeMeters{duration: m.duration.WithLabelValues(consumer, commandType), running: m.running.WithLabelValues(consumer, commandType)}
	for i, outcome := range attemptOutcomes {
		t.outcomes[i] = m.outcomes.WithLabelValues(consumer, commandType, outcome)
	}
	return t
}

// count notes how an attempt ended.
func (t *typeMeters) count(c *Command) {
	switch {
	case c.Status == StatusSucceeded:
		t.outcomes[attemptSucceeded].Inc()
	case c.Exhausted:
		t.outcomes[attemptExhausted].Inc()
	default:
		t.outcomes[attemptFailed].Inc()
	}
}

func (t *typeMeters) uncounted() { t.outcomes[attemptUncounted].Inc() }
