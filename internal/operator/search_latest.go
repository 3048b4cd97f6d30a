package operator

import (
	"context"
	"math"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
)

// maxKinds bounds the combinations of consumer, event type and aggregate type whose rows are merged for one page. A
// filter that matches more is not selective, so a plain scan serves it.
const maxKinds = 1000

// kinds lists combinations of consumer, event type and aggregate type, the leading columns of the index outbox_kind. An
// outbox has few kinds, however many events it has.
type kinds struct{ consumers, types, aggregateTypes []string }

// byTime reports whether the page can be read in created_at order, using the late indexes.
func (q search) byTime() bool {
	f := q.query
	return f.IdempotencyKey == "" && f.AggregateID == "" && f.TraceID == "" && !q.onlyTracked()
}

// latest reads a page of the newest rows of the matching consumers, event types and aggregate types. Every row that it
// reads matches, unless the query filters by status, state, tenant or the time of the write. ok is false if the indexes are not built yet, or
// more than maxKinds combinations match.
func (q search) latest(ctx context.Context) (items []store.Row, next pagePosition, ok bool, err error) {
	if missing, err := q.schema.Migrator().MissingIndexes(ctx, anydriver.PgxQuerier{DB: q.tx}, indexKind, indexCreated); err != nil || len(missing) > 0 {
		return nil, next, false, err
	}
	f := q.query
	positions, args := selectNewestPositions, []any(nil)
	if len(f.Consumers)+len(f.Types)+len(f.AggregateTypes) > 0 {
		k, enough, err := q.kinds(ctx)
		if err != nil || !enough {
			return nil, next, false, err
		}
		if len(k.consumers) == 0 {
			return nil, next, true, nil
		}
		positions = selectNewestPositionsByKind
		args = []any{k.consumers, k.types, k.aggregateTypes}
	}
	after := q.after
	if after.at.IsZero() && after.seq != math.MaxInt64 { // the cursor comes from a page sorted by seq: look up its time
		err := q.tx.QueryRow(ctx, q.schema.SQL(`select coalesce((select created_at from {{schema}}.outbox o where o.seq <= $1 order by o.seq desc limit 1), '0001-01-01')`), after.seq).Scan(&after.at)
		if err != nil {
			return nil, next, false, err
		}
	}
	ends := time.Now().Add(q.budget())
	for looked, step := 0, q.limit+1; ; step = min(4*step, minScanRows) {
		found, last, more, err := q.latestStep(ctx, positions, args, after, step)
		if err != nil {
			return nil, next, false, err
		}
		items = append(items, found...)
		looked += step
		switch {
		case len(items) > q.limit:
			items = items[:q.limit]
			return items, pagePosition{items[q.limit-1].Seq, items[q.limit-1].CreatedAt}, true, nil
		case !more:
			return items, pagePosition{}, true, nil
		case looked >= minScanRows && time.Now().After(ends):
			return items, last, true, nil
		}
		after = last
	}
}

// These statements select the created_at and seq of a page's rows. Their row comparisons map to a single index range,
// which leaves the planner nothing to sort or filter.
const (
	selectNewestPositions = `
	select o.created_at, o.seq from {{schema}}.outbox o where (o.created_at, o.seq) < ($1, $2) and o.created_at >= $3
	order by o.created_at desc, o.seq desc limit $4`
	selectNewestPositionsByKind = `
	select p.created_at, p.seq from unnest($5::text[], $6::text[], $7::text[]) k (consumer, event_type, aggregate_type), lateral (
		select o.created_at, o.seq from {{schema}}.outbox o
		where (o.consumer, o.event_type, o.aggregate_type, o.created_at, o.seq) < (k.consumer, k.event_type, k.aggregate_type, $1, $2)
			and (o.consumer, o.event_type, o.aggregate_type, o.created_at) >= (k.consumer, k.event_type, k.aggregate_type, $3)
		order by o.consumer desc, o.event_type desc, o.aggregate_type desc, o.created_at desc, o.seq desc limit $4
	) p
	order by p.created_at desc, p.seq desc limit $4`
)

// latestStep reads up to step rows after a position, and returns the matching ones. last is the last row read, and more
// reports whether others may follow.
func (q search) latestStep(ctx context.Context, positions string, kinds []any, after pagePosition, step int) (items []store.Row, last pagePosition, more bool, err error) {
	below := pgtype.Timestamptz{InfinityModifier: pgtype.Infinity, Valid: true}
	seq := int64(0)
	if !after.at.IsZero() {
		below = pgtype.Timestamptz{Time: after.at, Valid: true}
		seq = after.seq
	} else if !q.query.CreatedTo.IsZero() {
		below = pgtype.Timestamptz{Time: q.query.CreatedTo, Valid: true}
	}
	c := clauses{args: append([]any{below, seq, q.query.CreatedFrom, step}, kinds...)}
	inPeriod := q.query.isWrittenInPeriod(&c)
	// Of the rows outside the period, only the step's last is returned: the next step begins there.
	rows, _ := q.tx.Query(ctx, q.schema.SQL(`select `+listColumns+`, `+inPeriod+`, p.n = $4::bigint
		from (select *, row_number() over (order by created_at desc, seq desc) as n from (`+positions+`) p) p,
			lateral (select * from {{schema}}.outbox o where o.seq = p.seq offset 0) o
		where `+inPeriod+` or p.n = $4 order by p.created_at desc, p.seq desc`), c.args...) // Err returns the error
	defer rows.Close()
	for rows.Next() {
		var matches bool
		r, err := store.ScanColumns(func(to ...any) error { return rows.Scan(append(to, &matches, &more)...) })
		if err != nil {
			return nil, last, false, err
		}
		last = pagePosition{r.Seq, r.CreatedAt}
		if matches && q.query.keeps(&r) {
			items = append(items, r)
		}
	}
	return items, last, more, rows.Err()
}

// kinds lists the combinations of consumer, event type and aggregate type that match the query. enough is false if
// there are more than maxKinds.
func (q search) kinds(ctx context.Context) (k kinds, enough bool, err error) {
	f := q.query
	c := clauses{args: []any{maxKinds + 1}}
	first, within := `(select consumer, event_type, aggregate_type, 1 from {{schema}}.outbox order by consumer, event_type, aggregate_type limit 1)`, ""
	if len(f.Consumers) > 0 {
		c.args = append(c.args, f.Consumers)
		first = `select o.consumer, o.event_type, o.aggregate_type, 1 from (select distinct unnest($2::text[]) as consumer) c, lateral (
			select * from {{schema}}.outbox o where o.consumer between c.consumer and c.consumer order by o.consumer, o.event_type, o.aggregate_type limit 1) o`
		within = ` and o.consumer <= k.consumer`
	}
	if len(f.Types) > 0 {
		c.add("event_type = any($%d)", f.Types)
	}
	if len(f.AggregateTypes) > 0 {
		c.add("aggregate_type = any($%d)", f.AggregateTypes)
	}
	// Each step of the recursion jumps to the next distinct combination in the index.
	rows, err := q.tx.Query(ctx, q.schema.SQL(`
		with recursive k (consumer, event_type, aggregate_type, n) as (
			`+first+`
			union all
			select o.consumer, o.event_type, o.aggregate_type, k.n + 1 from k, lateral (
				select o.consumer, o.event_type, o.aggregate_type from {{schema}}.outbox o
				where (o.consumer, o.event_type, o.aggregate_type) > (k.consumer, k.event_type, k.aggregate_type)`+within+`
				order by o.consumer, o.event_type, o.aggregate_type limit 1
			) o where k.n < $1
		)
		select consumer, event_type, aggregate_type, n from k where n = $1 or `+c.where()), c.args...)
	if err != nil {
		return k, false, err
	}
	var consumer, eventType, aggregateType string
	var n int
	enough = true
	_, err = pgx.ForEachRow(rows, []any{&consumer, &eventType, &aggregateType, &n}, func() error {
		k.consumers = append(k.consumers, consumer)
		k.types = append(k.types, eventType)
		k.aggregateTypes = append(k.aggregateTypes, aggregateType)
		enough = enough && n <= maxKinds
		return nil
	})
	return k, enough && len(k.consumers) <= maxKinds, err
}
