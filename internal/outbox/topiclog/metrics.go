package topiclog

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/ownpool"
	"jetmesh/internal/pg/readcommitted"
)

const (
	maxLabeled = 100 // most subscribers that get their own series in the lag metrics

	// A scrape counts the unnumbered events at most once per scrapeInterval, and waits at most scrapeTimeout.
	scrapeInterval = 5 * time.Second
	scrapeTimeout  = time.Second
)

// Metrics holds the counters of a relay's logs across sessions, and the latest status of the running log. The zero
// value is ready for use.
type Metrics struct {
	published, copied, rekeyed, purged, errors atomic.Int64

	status atomic.Pointer[logStatus] // nil unless a log runs
}

// Collector exports the metrics. desc must create a metric's descriptor, with the relay's constant labels added.
func (m *Metrics) Collector(db readcommitted.DB, schema store.Schema, desc func(name, help string, labels ...string) *prometheus.Desc) prometheus.Collector {
	return &collector{
		metrics: m, db: db, schema: schema,
		counters: map[*prometheus.Desc]*atomic.Int64{
			desc("jetmesh_topic_published_total", "Published events that the relay has numbered."):                               &m.published,
			desc("jetmesh_topic_copies_total", "Outbox rows made from published events, one for each subscriber."):               &m.copied,
			desc("jetmesh_topic_digest_keys_total", "Events delivered under a digest key, because another event had their key."): &m.rekeyed,
			desc("jetmesh_topic_purged_total", "Published events deleted past their retention."):                                 &m.purged,
			desc("jetmesh_topic_errors_total", "Failed steps of the relay's work on topics. They are repeated."):                 &m.errors,
		},
		kept:          desc("jetmesh_topic_kept_events", "Published events in the log."),
		unnumbered:    desc("jetmesh_topic_unnumbered_events", "Published events that wait for the relay to number them, counted up to 100,000. Standbys export it too."),
		unnumberedAge: desc("jetmesh_topic_unnumbered_age_seconds", "Age of the oldest published event that is not numbered; 0 if there is none."),
		lag: desc("jetmesh_topic_lag_events",
			"Published events that are not yet copied for a subscriber. Only for subscribers that lag, and at most the 100 that have waited longest.", "consumer"),
		lagAge: desc("jetmesh_topic_lag_seconds", "Age of the oldest event that is not yet copied for a subscriber that lags.", "consumer"),
		stopped: desc("jetmesh_topic_stopped",
			"1 while copying for a subscriber has stopped, by reason: unsettled (its copies are not handled), exhausted (too many are exhausted or held), failing (see the relay's log).",
			"consumer", "reason"),
	}
}

type collector struct {
	metrics                                               *Metrics
	counters                                              map[*prometheus.Desc]*atomic.Int64
	kept, unnumbered, unnumberedAge, lag, lagAge, stopped *prometheus.Desc

	db     readcommitted.DB
	schema store.Schema

	mu        sync.Mutex // concurrent scrapes share one count
	countedAt time.Time
	waiting   []float64 // the number and age of unnumbered events; nil if the count failed
}

const countUnnumbered = `
select array[count(*), coalesce(extract(epoch from now() - min(created_at)), 0)]::float8[]
from (select created_at from {{schema}}.topic_event where position is null order by seq limit 100000) e`

// countUnnumbered returns the number of unnumbered events and the age of the oldest, cached for scrapeInterval. It runs
// on standbys too, so that the events show while no relay is active.
func (c *collector) countUnnumbered() []float64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.countedAt) >= scrapeInterval {
		ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
		defer cancel()
		var waiting []float64
		batch := beginRead()
		batch.Queue(c.schema.SQL(countUnnumbered)).QueryRow(func(row pgx.Row) error { return row.Scan(&waiting) })
		pool, release := ownpool.Borrow(c.db.Pool)
		defer release()
		_ = readcommitted.DB{Pool: pool}.Send(ctx, batch) // after an error the gauges are omitted
		c.waiting = waiting
		c.countedAt = time.Now()
	}
	return c.waiting
}

func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for d := range c.counters {
		ch <- d
	}
	for _, d := range []*prometheus.Desc{c.kept, c.unnumbered, c.unnumberedAge, c.lag, c.lagAge, c.stopped} {
		ch <- d
	}
}

func (c *collector) Collect(ch chan<- prometheus.Metric) {
	for d, count := range c.counters {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(count.Load()))
	}
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	if waiting := c.countUnnumbered(); waiting != nil {
		gauge(c.unnumbered, waiting[0])
		gauge(c.unnumberedAge, waiting[1])
	}
	s := c.metrics.status.Load()
	if s == nil {
		return
	}
	var kept int64
	for _, t := range s.report.Types {
		kept += t.Kept
	}
	gauge(c.kept, float64(kept))
	lagging := slices.SortedFunc(maps.Keys(s.waits), func(a, b string) int { return cmp.Or(cmp.Compare(s.waits[b], s.waits[a]), cmp.Compare(a, b)) })
	for _, consumer := range lagging[:min(len(lagging), maxLabeled)] {
		progress := s.report.Consumers[consumer]
		lag := int64(0)
		for _, events := range progress.Lag {
			lag += events
		}
		gauge(c.lag, float64(lag), consumer)
		gauge(c.lagAge, s.waits[consumer].Seconds(), consumer)
		if progress.Stopped != "" {
			gauge(c.stopped, 1, consumer, progress.Stopped)
		}
	}
}
