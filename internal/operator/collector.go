package operator

import (
	"context"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"

	"jetmesh/internal/outbox/relay"
	"jetmesh/internal/pg/ownpool"
)

// A scrape queries the table at most once per sampleInterval, and waits at most sampleTimeout.
const (
	sampleInterval = 5 * time.Second
	sampleTimeout  = 5 * time.Second // half of Prometheus' default scrape timeout
)

// NewCollector returns the metrics of a relay and of its table.
func NewCollector(r *relay.Relay, db *pgxpool.Pool, schema Schema) prometheus.Collector {
	desc := r.NewDesc
	return &collector{
		relay:  r,
		db:     db,
		schema: schema,
		engine: r.Collector(),
		up: desc("jetmesh_outbox_up",
			"1 if the latest query of the outbox table succeeded (at most 5 seconds ago). If 0, the metrics read from the table are missing."),
		pending: desc("jetmesh_outbox_pending_events",
			"Events committed and not known to be sent; an estimate beyond 20,000."),
		oldestPending: desc("jetmesh_outbox_oldest_unpublished_age_seconds",
			"Age of the oldest event that is not known to be sent, in seconds; 0 if there is none."),
		oldestUnsettled: desc("jetmesh_outbox_oldest_unsettled_age_seconds",
			"Age of the oldest event without any outcome, sent or not, in seconds; 0 if there is none."),
		oldest: desc("jetmesh_outbox_oldest_waiting_age_seconds",
			"Age of the oldest event without an outcome, in seconds, by cause: waiting for the relay, for an absent or lagging owner, or for the outcome; 0 if there is none.", "waits_for"),
		tracked: desc("jetmesh_outbox_tracked_rows",
			"Rows that left the fast path, by state, up to 100,000 of each: pending (their owner is absent or lags), dispatching (no outcome for 15 seconds), failed (tried again, or exhausted), skipped, replay, retry, republish, redeliver.", "state"),
		exhausted: desc("jetmesh_outbox_exhausted_events",
			"Exhausted events, which an operator must replay or skip; at most 100,000 are counted."),
		transaction: desc("jetmesh_outbox_oldest_transaction_age_seconds",
			"Age of the oldest open or prepared transaction of the database, in seconds; 0 if there is none. Includes other users' transactions only if the relay's user has pg_read_all_stats."),
	}
}

type collector struct {
	relay  *relay.Relay
	db     *pgxpool.Pool
	schema Schema
	engine prometheus.Collector // the relay's in-memory metrics, which need no query

	up, pending, oldestPending, oldestUnsettled, oldest, tracked, exhausted, transaction *prometheus.Desc

	mu           sync.Mutex // concurrent scrapes share one query
	at           time.Time
	err          error
	exportsTable bool // true if this relay is the one to export the table's gauges
	sample       tableSample
	resumeSeq    int64 // the seq at which the next scan starts while no relay is active
	epoch        int64 // the lease epoch for which resumeSeq is valid

	exhaustedCount int64     // cached number of exhausted events
	nextCountAt    time.Time // when exhaustedCount may be refreshed
}

// A tableSample is the result of one metrics query.
type tableSample struct {
	Backlog
	exhausted   int64         // number of exhausted events
	transaction time.Duration // age of the oldest open transaction
}

func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	c.engine.Describe(ch)
	for _, d := range []*prometheus.Desc{c.up, c.pending, c.oldestPending, c.oldestUnsettled, c.oldest, c.tracked, c.exhausted, c.transaction} {
		ch <- d
	}
}

func (c *collector) Collect(ch chan<- prometheus.Metric) {
	c.engine.Collect(ch)
	gauge := func(d *prometheus.Desc, value float64, label ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, label...)
	}
	b, exports, err := c.refresh()
	if err != nil {
		gauge(c.up, 0)
		return
	}
	gauge(c.up, 1)
	if !exports {
		return
	}
	gauge(c.pending, float64(b.Pending))
	gauge(c.oldestPending, b.OldestPending.Seconds())
	gauge(c.oldestUnsettled, b.OldestUnsettled.Seconds())
	gauge(c.oldest, b.oldest.relay.Seconds(), "relay")
	gauge(c.oldest, b.oldest.owner.Seconds(), "owner")
	gauge(c.oldest, b.oldest.outcome.Seconds(), "outcome")
	for state, n := range b.Tracked {
		gauge(c.tracked, float64(n), state)
	}
	gauge(c.exhausted, float64(b.exhausted))
	gauge(c.transaction, b.transaction.Seconds())
}

// refresh returns the table's sample, cached for sampleInterval.
func (c *collector) refresh() (s tableSample, exports bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.at) >= sampleInterval {
		ctx, cancel := context.WithTimeout(context.Background(), sampleTimeout)
		c.sample = tableSample{}
		db, release := ownpool.Borrow(c.db)
		defer release()
		c.err = c.schema.measureWithLease(ctx, db, func(tx pgx.Tx, low int64) error { return c.measure(ctx, tx, low) }, &c.sample.Backlog)
		cancel()
		c.at = time.Now()
		if c.err != nil {
			c.relay.Logger().Debug().Err(c.err).Msg("cannot query the outbox for metrics")
		}
	}
	return c.sample, c.exportsTable, c.err
}

// measure fills in the sample. The active relay scans from its reader's position. If no relay is active, the scan
// resumes where the last one ended. A standby beside an active relay measures nothing.
func (c *collector) measure(ctx context.Context, tx pgx.Tx, low int64) (err error) {
	b, schema := &c.sample.Backlog, c.schema
	if b.Lease.Epoch != c.epoch {
		c.resumeSeq = 0
		c.epoch = b.Lease.Epoch
	}
	readerLow, unread, active := c.relay.Position()
	c.exportsTable = active || !b.Lease.Held()
	switch {
	case active:
		_, err = b.measure(ctx, schema, tx, readerLow, unread)
	case c.exportsTable:
		c.resumeSeq, err = b.measure(ctx, schema, tx, max(low, c.resumeSeq), 0)
	default:
		return nil
	}
	if err != nil {
		return err
	}
	// Counting reads every failed row (measured: 0.2 s for 100,000), so spend at most 1% of the time on it.
	if began := time.Now(); began.After(c.nextCountAt) {
		if _, c.exhaustedCount, err = schema.Failed(ctx, tx); err != nil {
			return err
		}
		c.nextCountAt = began.Add(100 * time.Since(began))
	}
	c.sample.exhausted = c.exhaustedCount
	var age float64
	err = tx.QueryRow(ctx, selectOldestTransactionAge).Scan(&age)
	c.sample.transaction = seconds(age)
	return err
}

// selectOldestTransactionAge finds the age of the oldest transaction that can keep vacuum from removing dead rows. It
// includes standbys that report their xmin, and excludes autovacuum and other databases.
const selectOldestTransactionAge = `
select greatest(0, extract(epoch from clock_timestamp() - least(
	(select min(xact_start) from pg_stat_activity
		where pid <> pg_backend_pid() and backend_type <> 'autovacuum worker' and (datname = current_database() or backend_xmin is not null and datname is null)),
	(select min(prepared) from pg_prepared_xacts where database = current_database()))))::float8`
