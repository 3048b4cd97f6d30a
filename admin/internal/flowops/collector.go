package flowops

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/flows/flowstore"
)

var (
	openFlows = prometheus.NewDesc("jetmesh_flows_open",
		"Flows that have not finished, by state: running, undoing, dead; at most 10,000 of each.", []string{"schema", "flow", "state"}, nil)
	stuckFlows = prometheus.NewDesc("jetmesh_flows_stuck",
		"Flows that are not dead but need an operator, by reason: stalled (an unknown step, changed data or a failing function), overdue (a deadline passed 5 minutes ago), flagged (finished, with books that may not balance); at most 10,000.",
		[]string{"schema", "flow", "reason"}, nil)
	droppedEvents = prometheus.NewDesc("jetmesh_flows_dropped_events_total",
		"Replies and awaited events that found no flow. All admin servers of an outbox report the same count.", []string{"schema", "flow", "type"}, nil)
)

// Observe stores the flow summary of a new snapshot, so that a scrape queries no server. While Postgres is unreachable,
// there are no metrics.
func (s *Handlers) Observe(_ context.Context, snap *snapshot.Snapshot) {
	sum := snap.Flows
	if _, away := snap.Unreachable[snapshot.PostgresServer]; away {
		sum = flowstore.Summary{}
	}
	s.latest.Store(&sum)
}

// Describe implements [prometheus.Collector].
func (s *Handlers) Describe(to chan<- *prometheus.Desc) {
	to <- openFlows
	to <- stuckFlows
	to <- droppedEvents
}

// Collect implements [prometheus.Collector].
func (s *Handlers) Collect(to chan<- prometheus.Metric) {
	sum := s.latest.Load()
	if sum == nil {
		return
	}
	schema := string(s.Flows().Schema)
	stuck := map[[2]string]int{}
	for _, n := range sum.Counts {
		to <- prometheus.MustNewConstMetric(openFlows, prometheus.GaugeValue, float64(n.Flows), schema, n.Definition, string(n.State))
		for _, reason := range []string{flowstore.Stalled, flowstore.Overdue, flowstore.Flagged} {
			stuck[[2]string{n.Definition, reason}] = 0
		}
	}
	for _, g := range sum.Groups {
		if g.Condition != flowstore.Dead {
			stuck[[2]string{g.Sample.Definition, g.Condition}] = g.Count
		}
	}
	for labels, n := range stuck {
		to <- prometheus.MustNewConstMetric(stuckFlows, prometheus.GaugeValue, float64(n), schema, labels[0], labels[1])
	}
	for _, d := range sum.Dropped {
		to <- prometheus.MustNewConstMetric(droppedEvents, prometheus.CounterValue, float64(d.Events), schema, d.Definition, d.EventType)
	}
}
