package overview

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/internal/diagnose/subhealth"
)

var subscriptionCondition = prometheus.NewDesc("jetmesh_subscription_condition",
	"1 for each condition of a subscription's health. Alert on the level attention.", []string{"subscription", "state", "level"}, nil)

var outboxCondition = prometheus.NewDesc("jetmesh_outbox_condition",
	"1 for each condition among the causes of the overview. Alert on the level attention.", []string{"condition", "level"}, nil)

// Describe implements [prometheus.Collector].
func (s *Handlers) Describe(to chan<- *prometheus.Desc) {
	to <- subscriptionCondition
	to <- outboxCondition
}

// Collect implements [prometheus.Collector]. It reads the latest snapshot, so a scrape waits for no server.
func (s *Handlers) Collect(to chan<- prometheus.Metric) {
	snap := s.snapshots.Peek()
	if snap.At.IsZero() {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // only the causes' texts may need a server, for the lists of hidden fields
	causes, facts := s.allCauses(ctx, &snap)
	conditions := map[[2]string]bool{}
	for i := range causes {
		level := subhealth.Notice
		if causes[i].NeedsPerson {
			level = subhealth.Attention
		}
		conditions[[2]string{causes[i].condition, level}] = true
	}
	for labels := range conditions {
		to <- prometheus.MustNewConstMetric(outboxCondition, prometheus.GaugeValue, 1, labels[:]...)
	}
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
