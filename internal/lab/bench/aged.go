package bench

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"
)

// Aging compares backlogs on a used outbox with backlogs on a new one, measured right afterwards.
type Aging struct {
	Ratio float64 `json:"aged_of_fresh,omitempty" about:"aged_per_s over fresh_per_s"`
	Aged  float64 `json:"aged_per_s,omitempty" about:"events of a backlog settled in the used outbox, median"`
	Fresh float64 `json:"fresh_per_s,omitempty" about:"the same in a new outbox"`
	Costs []Cost  `json:"cpu,omitempty"`
}

// Aged holds the results and conditions of RunAged. Scripts read the JSON keys.
type Aged struct {
	Aging
	MaxRSS  float64 `json:"max_rss_mb" about:"MiB, largest resident size of the relay of the used outbox"`
	Settled int     `json:"settled" about:"rows in the used outbox"`
	Waiting int     `json:"waiting" about:"rows in it whose consumers have no subscription"`
	Events  int     `json:"events" about:"of each backlog"`
	Rounds  int     `json:"rounds" about:"backlogs in each outbox"`
	Conditions
}

// RunAged measures whether old rows slow a backlog down: cfg.Stored settled rows and cfg.Waiting unsettled rows. It
// needs Events and Rounds.
func RunAged(ctx context.Context, cfg Config) (Aged, error) {
	b := newBench(cfg)
	r := Aged{Settled: cfg.Stored, Waiting: cfg.Waiting, Events: cfg.Events, Rounds: cfg.Rounds}
	aged := func(ctx context.Context, p *phase) (err error) {
		if err := b.fillOld(ctx); err != nil {
			return fmt.Errorf("fill the outbox: %w", err)
		}
		r.Aged, err = b.measureBacklogs(ctx, p)
		return err
	}
	if err := b.measure(ctx, step{"aged", aged}, b.freshStep(&r.Aging)); err != nil {
		return Aged{}, err
	}
	r.MaxRSS = round(b.peakRSS["aged"], 1)
	r.Conditions = b.result.Conditions
	return r, nil
}

// freshStep returns the step that measures backlogs in a new outbox and computes the ratio in a.
func (b *bench) freshStep(a *Aging) step {
	return step{"fresh", func(ctx context.Context, p *phase) (err error) {
		a.Fresh, err = b.measureBacklogs(ctx, p)
		a.Ratio = round(a.Aged/a.Fresh, 3)
		a.Costs = b.result.Costs
		return err
	}}
}

// measureBacklogs returns the median end-to-end rate of Rounds backlogs. Existing rows must be settled or tracked.
func (b *bench) measureBacklogs(ctx context.Context, p *phase) (float64, error) {
	const passOldRows = `update {{schema}}.meta set relay_low = (select coalesce(max(seq), 0) + 1 from {{schema}}.outbox) returning relay_low`
	var rates []float64
	for range b.Rounds {
		if err := b.pool.QueryRow(ctx, b.schemaSQL(passOldRows)).Scan(&b.firstRow); err != nil {
			return 0, fmt.Errorf("set the relay's position: %w", err)
		}
		if err := b.endToEnd(ctx, p); err != nil {
			return 0, err
		}
		if err := errors.Join(p.stopRelay(), p.stopHandlers()); err != nil {
			return 0, err
		}
		rates = append(rates, b.result.EndToEnd)
	}
	return round(median(rates), 0), nil
}

// oldRows inserts rows $1 to $2. Rows above $3 stay pending. Like old UUIDv7s, the ids ascend and sort before new ids.
const oldRows = `
insert into {{schema}}.outbox (id, consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, trace_id,
	status, tracked_status, settled_at)
select lpad(to_hex(n), 32, '0')::uuid, case when waits then 'absent-' || n % $5 else $4 end, 'order.created', 'order', 'ORDER-' || n,
	$4 || ':order:create:old-' || n, '{}', 'application/json', md5(n::text),
	case when waits then 'pending' else 'dispatched' end, case when waits then 'pending' end, case when not waits then now() end
from (select n, n > $3 as waits from generate_series($1::int, $2::int) n) x`

// absentConsumers is the number of consumers, all without a subscription, that the pending rows belong to.
const absentConsumers = 20

// fillOld stores the settled and the waiting rows. To take minutes instead of an hour, it packs rows with empty payloads and
// builds the indexes afterwards. New events share only the indexes with these rows.
func (b *bench) fillOld(ctx context.Context) error {
	const changes = `
		select 'drop index ' || indexrelid::regclass, pg_get_indexdef(indexrelid) from pg_index where indrelid = $1::text::regclass and not indisprimary
		union all
		select format('alter table %s disable trigger keep_commit_order', $1), format('alter table %s enable trigger keep_commit_order', $1)
		union all
		select format('alter table %s set (fillfactor = 100, autovacuum_enabled = off)', $1),
			format('alter table %s set (%s, autovacuum_enabled = on)', $1, array_to_string(reloptions, ', ')) from pg_class where oid = $1::regclass`
	rows, err := b.pool.Query(ctx, changes, b.table("outbox"))
	if err != nil {
		return err
	}
	shortcuts, err := pgx.CollectRows(rows, pgx.RowToStructByPos[struct{ Do, Undo string }])
	if err != nil {
		return err
	}
	for _, s := range shortcuts {
		if _, err := b.pool.Exec(ctx, s.Do); err != nil {
			return err
		}
	}
	b.logf("storing %d settled and %d waiting rows", b.Stored, b.Waiting)
	group, filling := errgroup.WithContext(ctx)
	group.SetLimit(fillConnections)
	for from, all := 0, b.Stored+b.Waiting; from < all && filling.Err() == nil; from += rowsPerInsert {
		group.Go(func() error {
			_, err := b.pool.Exec(filling, b.schemaSQL(oldRows), from+1, min(from+rowsPerInsert, all), b.Stored, consumer, absentConsumers)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	b.logf("building the indexes")
	for _, s := range shortcuts {
		if _, err := b.pool.Exec(ctx, s.Undo); err != nil {
			return err
		}
	}
	return nil
}
