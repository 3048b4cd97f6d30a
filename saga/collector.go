package saga

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/internal/eventstate"
)

// A scrape queries the saga tables at most once per sampleInterval, and waits at most sampleTimeout.
const (
	sampleInterval = 5 * time.Second
	sampleTimeout  = 5 * time.Second // half of Prometheus's default scrape timeout
)

type passMetrics struct{ passes *prometheus.CounterVec }

func newPassMetrics() passMetrics {
	p := passMetrics{prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "jetmesh_saga_passes_total",
		Help: "Compensation passes of the relay by result: compensated, failed (will be retried), dead (no passes left), lost (another process took the saga over, or Postgres was unreachable).",
	}, []string{"result"})}
	for _, result := range []string{"compensated", "failed", "dead", "lost"} {
		p.passes.WithLabelValues(result)
	}
	return p
}

func (p passMetrics) count(s Stats) {
	result := "lost"
	switch {
	case s.Compensated > 0:
		result = "compensated"
	case s.Failed > 0:
		result = "failed"
	case s.Dead > 0:
		result = "dead"
	}
	p.passes.WithLabelValues(result).Inc()
}

// Collector exports Prometheus metrics of the relay and the saga tables. Register it once. Scrapes query the tables at
// most every 5 s, with a timeout of 5 s.
func (r *Relay) Collector() prometheus.Collector {
	return append(collectors{r.passes.passes, actionMetrics{r.metrics, r.actions}}, &tableCollector{
		relay:   r,
		up:      prometheus.NewDesc("jetmesh_saga_up", "1 if the latest query of the saga tables succeeded (at most 5 seconds ago). If 0, the metrics read from the tables are missing.", nil, nil),
		open:    prometheus.NewDesc("jetmesh_saga_open", "Sagas that are not done, by outcome: running, aborting, dead; at most 100,000 of each.", []string{"outcome"}, nil),
		overdue: prometheus.NewDesc("jetmesh_saga_overdue_seconds", "Longest time that a due saga has been waiting for a relay, in seconds; 0 if no saga is due.", nil, nil),
		failing: prometheus.NewDesc("jetmesh_saga_failing", "Sagas over 5 minutes old whose undo is retried under RetryFor; at most 100,000.", nil, nil),
		orphans: prometheus.NewDesc("jetmesh_saga_orphans", "Sagas that are due and have an action that this relay does not know; at most 100,000.", nil, nil),
	})
}

type tableCollector struct {
	relay                               *Relay
	up, open, overdue, failing, orphans *prometheus.Desc

	mu        sync.Mutex // held during the query, so concurrent scrapes share one result
	sampledAt time.Time
	err       error
	summary   Summary
	waiting   struct {
		overdue float64
		failing int64
		orphans int64
	}
}

func (c *tableCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.up, c.open, c.overdue, c.failing, c.orphans} {
		ch <- d
	}
}

func (c *tableCollector) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64, label ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, label...)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.sampledAt) >= sampleInterval {
		c.err = c.sample()
		c.sampledAt = time.Now()
	}
	if c.err != nil {
		gauge(c.up, 0)
		return
	}
	gauge(c.up, 1)
	gauge(c.open, float64(c.summary.Running), OutcomeRunning)
	gauge(c.open, float64(c.summary.Aborting), OutcomeAborting)
	gauge(c.open, float64(c.summary.Dead), OutcomeDead)
	gauge(c.overdue, c.waiting.overdue)
	gauge(c.failing, float64(c.waiting.failing))
	gauge(c.orphans, float64(c.waiting.orphans))
}

const dueSagas = `
select coalesce(extract(epoch from now() - min(h.due_at)), 0)::float8,
	count(*) filter (where exists (select from {{schema}}.saga_step s where s.saga_id = h.id and s.code <> all ($1::text[])
		and s.state in ('PENDING', 'EXECUTED', 'COMPENSATING', 'FAILED'))),
	(select count(*) from (select from {{schema}}.saga where ` + eventstate.FailingSagaSQL + ` limit 100000) f)
from (select id, due_at from {{schema}}.saga where outcome in ('running', 'aborting') and due_at <= now() order by due_at limit 100000) h`

func (c *tableCollector) sample() (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), sampleTimeout)
	defer cancel()
	cfg := c.relay.cfg
	if c.summary, err = (Operator{DB: cfg.Pool, Schema: cfg.Schema}).Summary(ctx); err != nil {
		return err
	}
	return c.relay.log.db.QueryRow(ctx, cfg.Schema.SQL(dueSagas), c.relay.actions.acceptedCodes()).Scan(&c.waiting.overdue, &c.waiting.orphans, &c.waiting.failing)
}
