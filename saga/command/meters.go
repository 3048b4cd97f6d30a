package command

import "github.com/prometheus/client_golang/prometheus"

// Indexes into attemptOutcomes, the values of the outcome label. Dashboards and alerts depend on those values.
const (
	attemptSucceeded = iota // the handler returned nil
	attemptFailed           // the attempt failed, and a retry follows
	attemptExhausted        // the attempt failed, and no retry follows
	attemptUncounted        // cancelled at shutdown, or the claim was lost
)

var attemptOutcomes = [...]string{"succeeded", "failed", "exhausted", "uncounted"}

// noHandler is the label for command types without a handler. It cannot clash, since types have no parentheses.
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
			// The same buckets as for event handlers.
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

// typeMeters are the metrics of one command type.
type typeMeters struct {
	outcomes [len(attemptOutcomes)]prometheus.Counter
	duration prometheus.Observer
	running  prometheus.Gauge
}

func (m *meters) forType(consumer, commandType string) *typeMeters {
	t := &typeMeters{duration: m.duration.WithLabelValues(consumer, commandType), running: m.running.WithLabelValues(consumer, commandType)}
	for i, outcome := range attemptOutcomes {
		t.outcomes[i] = m.outcomes.WithLabelValues(consumer, commandType, outcome)
	}
	return t
}

// count increments the outcome counter that matches the command's state after an attempt.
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

func (t *typeMeters) countInterrupted() { t.outcomes[attemptUncounted].Inc() }
