package relay

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/obs/measure"
	"jetmesh/internal/pg/readcommitted"
)

// meters are the counters that are exported only to Prometheus. The other counters are also available through [Stats].
type meters struct {
	publishErrors, epoch, handedOver, held                                         atomic.Int64
	duplicateOwn, duplicateFormer, duplicateForeign, duplicateOther, duplicateGone atomic.Int64
	succeeded, failed, exhausted                                                   atomic.Int64
}

// outcome counts a received outcome, whether or not it changes its row.
func (m *meters) outcome(o *wire.Outcome) {
	switch {
	case o.Postponed && !o.Counted: // a postponed event does not count as an attempt
	case o.Succeeded():
		m.succeeded.Add(1)
	case o.Exhausted:
		m.exhausted.Add(1)
	default:
		m.failed.Add(1)
	}
}

// A meter is a metric whose value the relay holds in memory.
type meter struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func() float64
	label []string // the label's value, if desc has a variable label
}

// NewDesc describes a metric with the constant label schema.
func (r *Relay) NewDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, labels, prometheus.Labels{"schema": string(r.cfg.Schema)})
}

// Collector exports the relay's counters and, while the relay is active, the state of the mesh.
func (r *Relay) Collector() prometheus.Collector {
	return &collector{r.meters(), r.meshCollector(), r.stats.topics.Collector(readcommitted.DB{Pool: r.appPool}, r.cfg.Schema, r.NewDesc)}
}

type collector struct {
	meters []meter
	mesh   *meshCollector
	topics prometheus.Collector
}

func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, m := range c.meters {
		ch <- m.desc
	}
	c.mesh.Describe(ch)
	c.topics.Describe(ch)
}

func (c *collector) Collect(ch chan<- prometheus.Metric) {
	for _, m := range c.meters {
		ch <- prometheus.MustNewConstMetric(m.desc, m.kind, m.value(), m.label...)
	}
	c.mesh.Collect(ch)
	c.topics.Collect(ch)
}

func (r *Relay) meters() (list []meter) {
	st := &r.stats
	count := func(d *prometheus.Desc, field *atomic.Int64, label ...string) {
		list = append(list, meter{d, prometheus.CounterValue, func() float64 { return float64(field.Load()) }, label})
	}
	gauge := func(d *prometheus.Desc, value func() float64) {
		list = append(list, meter{d, prometheus.GaugeValue, value, nil})
	}
	desc := r.NewDesc

	gauge(desc("jetmesh_outbox_lease_held", "1 if this relay is active, 0 if it is a standby or cannot run."), func() float64 {
		return measure.OneIf(st.active.Load())
	})
	gauge(desc("jetmesh_outbox_lease_epoch", "Epoch of this relay's current or last lease; 0 if it never held the lease."), func() float64 {
		return float64(st.epoch.Load())
	})
	gauge(desc("jetmesh_outbox_held_events", "Events that wait behind an exhausted event of their aggregate; 0 on a standby."), func() float64 {
		return float64(st.held.Load()) * measure.OneIf(st.active.Load())
	})
	count(desc("jetmesh_outbox_published_total", "Messages stored in the events stream for the first time."), &st.published)
	count(desc("jetmesh_outbox_publish_errors_total", "Messages that the stream refused or did not answer; they are sent again, or their event is parked."), &st.publishErrors)
	duplicates := desc("jetmesh_outbox_duplicates_total", "Messages that the stream had already, verified: own (an ack was lost), former (an earlier event of this outbox had the key, its row is gone; sent under an id of its own), foreign (another outbox wrote the same action, this row is skipped), other (another action under the same key, sent under a longer id), gone (the message exists no more, sent again).", "kind")
	count(duplicates, &st.duplicateOwn, "own")
	count(duplicates, &st.duplicateFormer, "former")
	count(duplicates, &st.duplicateForeign, "foreign")
	count(duplicates, &st.duplicateOther, "other")
	count(duplicates, &st.duplicateGone, "gone")
	count(desc("jetmesh_outbox_parked_total", "Events that can never be sent and were parked as failed."), &st.parked)
	outcomes := desc("jetmesh_outbox_outcomes_total", "Handler outcomes received, by result: dispatched, failed (will be retried), exhausted.", "outcome")
	count(outcomes, &st.succeeded, "dispatched")
	count(outcomes, &st.failed, "failed")
	count(outcomes, &st.exhausted, "exhausted")
	count(desc("jetmesh_outbox_settled_rows_total", "Rows that an outcome changed."), &st.settled)
	count(desc("jetmesh_outbox_ignored_outcomes_total", "Outcomes that changed no row: duplicate, superseded, or for a purged row."), &st.ignored)
	count(desc("jetmesh_outbox_republished_total", "Events sent again because their message or its outcome was lost."), &st.republished)
	count(desc("jetmesh_outbox_handed_over_total", "Events that only taps had received, and that went to an owner which started later."), &st.handedOver)
	count(desc("jetmesh_outbox_stranded_total", "Events stranded by a reset of the outbox's sequence, which the relay found and sends."), &st.stranded)
	occurrences := desc("jetmesh_outbox_recurring_total", "Occurrences of recurring events, by result: made, missed (in an outage), skipped (the previous event was unsettled).", "result")
	count(occurrences, &r.recurrer.Made, "made")
	count(occurrences, &r.recurrer.Missed, "missed")
	count(occurrences, &r.recurrer.Skipped, "skipped")
	count(desc("jetmesh_outbox_purged_rows_total", "Rows deleted past their retention."), &st.purged)
	return list
}
