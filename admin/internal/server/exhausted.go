package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/saga/command"
)

// exhaustedCollector exports the number of commands that need an operator. It reads the in-memory view, so a scrape queries no server.
type exhaustedCollector struct{ commands *command.View }

var exhaustedCommands = prometheus.NewDesc("jetmesh_exhausted_commands",
	"Exhausted compensation commands. An operator must replay, skip or mark them.", nil, nil)

var failingCommands = prometheus.NewDesc("jetmesh_failing_commands",
	"Compensation commands that have used their attempts, and are retried until RetryFor ends.", nil, nil)

// Describe implements [prometheus.Collector].
func (e exhaustedCollector) Describe(to chan<- *prometheus.Desc) {
	to <- exhaustedCommands
	to <- failingCommands
}

// Collect implements [prometheus.Collector]. It omits the metrics while the view is stale.
func (e exhaustedCollector) Collect(to chan<- prometheus.Metric) {
	groups, fresh := e.commands.Summarize(command.Filter{Status: command.StatusFailed})
	if fresh.Stale {
		return
	}
	n := 0
	for _, g := range groups {
		n += g.Exhausted
	}
	to <- prometheus.MustNewConstMetric(exhaustedCommands, prometheus.GaugeValue, float64(n))
	failing := 0
	for _, g := range e.commands.Failing() {
		failing += g.Total
	}
	to <- prometheus.MustNewConstMetric(failingCommands, prometheus.GaugeValue, float64(failing))
}
