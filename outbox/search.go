package outbox

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/outbox/internal/store"
)

// A page looks at minScanRows rows in each part of its search, and at more, up to maxScanRows, while scanBudget lasts: how many
// rows that is depends on what is in memory. Variables, since tests change them.
var (
	minScanRows = 2_000
	maxScanRows = 100_000
	scanBudget  = 40 * time.Millisecond
)

// maxTraceRows is the number of events of one trace that are sorted; a larger one is looked for among all.
var maxTraceRows = 10_000

// maxIndexValues is the number of consumers or types that are looked for one by one. The rows of more are looked for among all.
const maxIndexValues = 10

// A search finds one page. Whatever the statistics of the table are worth, it reads along one index, from a place on
// downwards, and a bounded number of rows.
type search struct {
	schema   Schema
	tx       pgx.Tx
	query    Query
	after    pagePosition // where the page before ended
	limit    int
	deadline time.Time // then no part looks further
}

// A indexScan of a search reads along one index, whose last column is seq.
type indexScan struct {
	equal []equality // its columns before seq
	floor int64      // seq from which on it reads
}

type equality struct{ column, value string }

// has reports whether the part's index filters on a column.
func (p indexScan) has(column string) bool {
	return slices.ContainsFunc(p.equal, func(e equality) bool { return e.column == column })
}

// run returns the events of the page, and where the next one begins; seq 0: this is the last one.
func (q search) run(ctx context.Context) (items []Row, next pagePosition, err error) {
	// A plan of its own for each search costs less than a wrong one that is kept.
	if _, err := q.tx.Exec(ctx, `select set_config('jit', 'off', true), set_config('max_parallel_workers_per_gather', '0', true), set_config('plan_cache_mode', 'force_custom_plan', true), set_config('statement_timeout', '5s', true)`); err != nil {
		return nil, next, err
	}
	if q.query.onlyFailures() {
		return q.failures(ctx)
	}
	// A plan that sorts or reads the whole table is never right here.
	if _, err := q.tx.Exec(ctx, `select set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true)`); err != nil {
		return nil, next, err
	}
	if q.byTime() {
		items, next, ok, err := q.latest(ctx)
		if ok || err != nil {
			return items, next, err
		}
	}
	items, next.seq, err = q.scan(ctx)
	return items, next, err
}

// scan reads along the indexes that migrations made, a bounded number of rows. It returns the seq below which the next page begins.
func (q search) scan(ctx context.Context) (items []Row, next int64, err error) {
	parts, err := q.indexScans(ctx)
	if err != nil {
		return nil, 0, err
	}
	q.deadline = time.Now().Add(scanBudget)
	cut := int64(0) // below it, not every part has looked
	for _, p := range parts {
		found, reached, err := q.read(ctx, p)
		if err != nil {
			return nil, 0, err
		}
		items, cut = append(items, found...), max(cut, reached)
	}
	slices.SortFunc(items, func(a, b Row) int { return cmp.Compare(b.Seq, a.Seq) })
	items = slices.CompactFunc(items, func(a, b Row) bool { return a.Seq == b.Seq })
	items = slices.DeleteFunc(items, func(r Row) bool { return r.Seq < cut })
	if len(items) > q.limit {
		items = items[:q.limit]
		return items, items[q.limit-1].Seq, nil
	}
	return items, cut, nil
}

// indexScans chooses the index by which the search has the least to look at.
func (q search) indexScans(ctx context.Context) (list []indexScan, err error) {
	f := q.query
	switch {
	case f.IdempotencyKey != "":
		return []indexScan{{equal: []equality{{"idempotency_key", f.IdempotencyKey}}}}, nil
	case f.AggregateID != "":
		return []indexScan{{equal: []equality{{"aggregate_id", f.AggregateID}}}}, nil
	}
	if f.TraceID != "" {
		var n int
		err := q.tx.QueryRow(ctx, q.schema.SQL(`select count(*) from (select from {{schema}}.outbox o where o.trace_id = $1 limit $2) t`), f.TraceID, maxTraceRows+1).Scan(&n)
		if err != nil || n <= maxTraceRows {
			return []indexScan{{equal: []equality{{"trace_id", f.TraceID}}}}, err
		}
	}
	var within []equality // the second column
	if len(f.Consumers) <= maxIndexValues {
		for _, consumer := range f.Consumers {
			within = append(within, equality{"consumer", consumer})
		}
	}
	if !q.onlyTracked() {
		for _, e := range within {
			list = append(list, indexScan{equal: []equality{e}})
		}
		if list == nil {
			list = []indexScan{{}}
		}
		return list, nil
	}
	byTracked := within
	if n := len(f.Types); n > 0 && n <= maxIndexValues { // a rare one among a large backlog is found by its index alone
		missing, err := q.schema.missingIndexes(ctx, q.tx, indexTrackedType)
		if err != nil {
			return nil, err
		}
		if len(missing) == 0 {
			byTracked = nil
			for _, eventType := range f.Types {
				byTracked = append(byTracked, equality{"event_type", eventType})
			}
		}
	}
	// Those that never left the fast path lie above relay_low.
	var low int64
	if err := q.tx.QueryRow(ctx, q.schema.SQL(`select relay_low from {{schema}}.meta`)).Scan(&low); err != nil {
		return nil, err
	}
	for _, e := range within {
		list = append(list, indexScan{equal: []equality{e}, floor: low})
	}
	if within == nil {
		list = append(list, indexScan{floor: low})
	}
	var values []string
	for _, status := range f.Statuses {
		values = append(values, trackedBy(status)...)
	}
	slices.Sort(values)
	for _, value := range slices.Compact(values) {
		for _, e := range byTracked {
			list = append(list, indexScan{equal: []equality{{"tracked_status", value}, e}})
		}
		if byTracked == nil {
			list = append(list, indexScan{equal: []equality{{"tracked_status", value}}})
		}
	}
	return list, nil
}

// onlyTracked reports whether all that matches is tracked, or lies above relay_low.
func (q search) onlyTracked() bool {
	return len(q.query.Statuses) > 0 && !slices.Contains(q.query.Statuses, StatusDispatched)
}

// trackedBy are the values of tracked_status that rows of a status can have; nil for one whose rows are not tracked. A row
// that is unsettled and not tracked lies above relay_low.
func trackedBy(status string) []string {
	switch status {
	case StatusPending:
		return []string{StatusPending, store.TrackReplay, store.TrackRepublish, store.TrackRedeliver}
	case StatusDispatching:
		return []string{StatusDispatching, store.TrackRepublish, store.TrackRedeliver}
	case StatusFailed:
		return []string{StatusFailed, store.TrackRetry, store.TrackRepublish, store.TrackRedeliver}
	case StatusSkipped:
		return []string{StatusSkipped}
	}
	return nil
}

// listColumns leaves out the payload, of which a page could hold very much.
var listColumns = strings.Replace(rowColumns, "o.payload", "null::bytea", 1)

// read returns up to limit + 1 matches, and how far it looked: 0 where nothing is left below.
func (q search) read(ctx context.Context, p indexScan) (found []Row, reached int64, err error) {
	if p.has("trace_id") || p.has("idempotency_key") { // their indexes know no seq: few rows, to be sorted
		found, err = q.readUnordered(ctx, p)
		return found, 0, err
	}
	before := q.after.seq
	began := time.Now()
	for looked, step := 0, minScanRows; ; {
		more, low, err := q.step(ctx, p, before, q.limit+1-len(found), step)
		if err != nil {
			return nil, 0, err
		}
		found = append(found, more...)
		if looked += step; low == 0 || len(found) > q.limit || looked >= maxScanRows || time.Now().After(q.deadline) {
			return found, low, nil
		}
		// At the pace so far, within the time that is left.
		pace := max(time.Since(began)/time.Duration(looked), time.Nanosecond)
		step = min(max(int(time.Until(q.deadline)/pace), minScanRows/2), maxScanRows-looked)
		before = low
	}
}

// readUnordered reads by an index over few rows.
func (q search) readUnordered(ctx context.Context, p indexScan) ([]Row, error) {
	c := clauses{args: []any{p.equal[0].value, q.limit + 1}}
	c.add("o.seq < $%d", q.after.seq)
	q.addUnindexed(p, &c)
	query := `select ` + listColumns + ` from (select o.* from {{schema}}.outbox o where o.` + p.equal[0].column + ` = $1 offset 0) o where ` + c.where() + ` order by o.seq desc limit $2`
	return store.QueryAll(ctx, q.tx, scanRow, q.schema.SQL(query), c.args...)
}

// step looks at a number of rows below a place, for up to limit matches. It returns the seq below which there are
// more; 0 where nothing is left.
func (q search) step(ctx context.Context, p indexScan, before int64, limit, most int) (found []Row, low int64, err error) {
	// An equality would let the planner order by seq alone, and read the whole table by the index over it.
	args, inner, order := []any{before, p.floor, most}, "o.seq < $1 and o.seq >= $2", "o.seq desc"
	for _, e := range slices.Backward(p.equal) {
		args = append(args, e.value)
		inner, order = fmt.Sprintf("o.%s between $%d and $%[2]d and ", e.column, len(args))+inner, "o."+e.column+" desc, "+order
	}
	c := clauses{args: append(slices.Clone(args), limit)}
	last := len(c.args)
	q.addUnindexed(p, &c)
	query := `select ` + listColumns + ` from (select o.* from {{schema}}.outbox o where ` + inner + ` order by ` + order + ` limit $3) o where ` + c.where()
	if found, err = store.QueryAll(ctx, q.tx, scanRow, q.schema.SQL(query+fmt.Sprintf(" order by %s limit $%d", order, last)), c.args...); err != nil || len(found) == limit || len(c.conditions) == 0 && len(found) < most {
		return found, 0, err
	}
	var n int
	query = `select count(*), coalesce(min(o.seq), 0) from (select o.seq from {{schema}}.outbox o where ` + inner + ` order by ` + order + ` limit $3) o`
	if err := q.tx.QueryRow(ctx, q.schema.SQL(query), args...).Scan(&n, &low); err != nil || n < most {
		return found, 0, err
	}
	return found, low, nil
}

// addUnindexed adds the conditions that the part's index does not cover.
func (q search) addUnindexed(p indexScan, c *clauses) {
	q.query.addTo(c, func(column string) bool {
		return p.has(column) || column == "status" && len(p.equal) > 0 && p.equal[0].column == "tracked_status" && q.impliesStatus(p.equal[0].value)
	})
}

// impliesStatus reports whether all rows that are tracked so have a status that is asked for.
func (q search) impliesStatus(tracked string) bool {
	return slices.Contains(q.query.Statuses, tracked) || tracked == store.TrackRetry || tracked == store.TrackReplay
}
