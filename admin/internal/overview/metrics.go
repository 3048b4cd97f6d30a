package overview

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"
)

var subscriptionCondition = prometheus.NewDesc("jetmesh_subscription_condition",
	"1 for each condition of a subscription's health. Alert on the level attention.", []string{"subscription", "state", "level"}, nil)

// Describe implements [prometheus.Collector].
func (s *Handlers) Describe(to chan<- *prometheus.Desc) { to <- subscriptionCondition }

// Collect implements [prometheus.Collector]. It reads the latest snapshot, so a scrape waits for no server.
func (s *Handlers) Collect(to chan<- prometheus.Metric) {
	snap := s.snapshots.Peek()
	if snap.At.IsZero() {
		return
	}
	facts := snap.HealthFacts(context.Background(), snap.Tally(s.Failures))
	for name, h := range facts.All(facts.Queues.After(snap.Subscriptions)) {
		seen := map[string]bool{} // each process may add the same state; the worst comes first
		for _, c := range h.Conditions {
			if !seen[c.State] {
				to <- prometheus.MustNewConstMetric(subscriptionCondition, prometheus.GaugeValue, 1, name, c.State, c.Level)
			}
			seen[c.State] = true
		}
	}
}
