package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
)

// Each index scan of a page reads at least minScanRows rows, and continues up to maxScanRows while scanBudget lasts.
// They are variables so that tests can change them.
var (
	minScanRows = 2_000
	maxScanRows = 100_000
	scanBudget  = 40 * time.Millisecond
)

// sparseBudget replaces scanBudget for filters whose events are often few among many, such as a tenant.
const sparseBudget = 500 * time.Millisecond

// maxTraceRows bounds the events of one trace that are read by the trace index and sorted. A larger trace is searched
// by a plain scan.
var maxTraceRows = 10_000

// maxIndexValues bounds the consumers or types that get an index scan each. With more, one unfiltered scan serves them
// all.
const maxIndexValues = 10

// A search finds one page. It reads a bounded number of rows backwards along an index, regardless of the table's
// statistics.
type search struct {
	schema   Schema
	tx       pgx.Tx
	query    Query
	after    pagePosition // where the previous page ended
	limit    int
	deadline time.Time // index scans stop at this time
}

// An indexScan reads along one index whose last column is seq.
type indexScan struct {
	equal []equality // values of the index's columns before seq
	floor int64      // lowest seq to read
}

type equality struct{ column, value string }

// has reports whether the scan's index filters on a column.
func (p indexScan) has(column string) bool {
	return slices.ContainsFunc(p.equal, func(e equality) bool { return e.column == column })
}

const (
	// Planning each search costs less than reusing a wrong plan.
	searchSettings = `select set_config('jit', 'off', true), set_config('max_parallel_workers_per_gather', '0', true), set_config('plan_cache_mode', 'force_custom_plan', true), set_config('statement_timeout', '5s', true)`
	// A plan that sorts or reads the whole outbox is never right.
	indexesOnly = `select set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true)`
)

// run returns the page's events and the position of the next page. next.seq is 0 on the last page.
func (q search) run(ctx context.Context) (items []store.Row, next pagePosition, err error) {
	if _, err := q.tx.Exec(ctx, searchSettings); err != nil {
		return nil, next, err
	}
	if q.query.onlyFailures() {
		return q.failures(ctx)
	}
	if _, err := q.tx.Exec(ctx, indexesOnly); err != nil {
		return nil, next, err
	}
	if q.query.onlyRunning() {
		return q.running(ctx)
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

// budget returns how long the search may go on reading rows that do not match.
func (q search) budget() time.Duration {
	if q.query.Tenant != "" || q.query.hasWrittenFilter() {
		return sparseBudget
	}
	return scanBudget
}

// running reads a page of the running events, by their ids.
func (q search) running(ctx context.Context) (items []store.Row, next pagePosition, err error) {
	c := clauses{args: []any{q.limit + 1}}
	rows := q.query.runningRows(&c)
	c.add("o.seq < $%d", q.after.seq)
	q.query.addTo(&c, func(string) bool { return false })
	items, err = store.QueryAll(ctx, q.tx, store.ScanRow, q.schema.SQL(`select `+listColumns+` from (`+rows+`) o where `+c.where()+` order by o.seq desc limit $1`), c.args...)
	if len(items) > q.limit {
		items = items[:q.limit]
		next.seq = items[q.limit-1].Seq
	}
	return items, next, err
}

// scan reads a bounded number of rows without needing the late indexes. It returns the seq below which the next page
// begins.
func (q search) scan(ctx context.Context) (items []store.Row, next int64, err error) {
	parts, err := q.indexScans(ctx)
	if err != nil {
		return nil, 0, err
	}
	q.deadline = time.Now().Add(q.budget())
	cut := int64(0) // highest seq at which an index scan stopped; the page ends there
	for _, p := range parts {
		found, reached, err := q.read(ctx, p)
		if err != nil {
			return nil, 0, err
		}
		items = append(items, found...)
		cut = max(cut, reached)
	}
	slices.SortFunc(items, func(a, b store.Row) int { return cmp.Compare(b.Seq, a.Seq) })
	items = slices.CompactFunc(items, func(a, b store.Row) bool { return a.Seq == b.Seq })
	items = slices.DeleteFunc(items, func(r store.Row) bool { return r.Seq < cut })
	if len(items) > q.limit {
		items = items[:q.limit]
		return items, items[q.limit-1].Seq, nil
	}
	return items, cut, nil
}

// indexScans chooses the most selective indexes for the query.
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
	var within []equality // one condition for each consumer, if the query names few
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
	if n := len(f.Types); n > 0 && n <= maxIndexValues { // only the type index finds a rare type in a large backlog
		missing, err := q.schema.Migrator().MissingIndexes(ctx, anydriver.PgxQuerier{DB: q.tx}, indexTrackedType)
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
	// Unsettled rows without a tracked_status have seq >= meta.relay_low.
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
		values = append(values, trackedStatusesFor(status)...)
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

// onlyTracked reports whether every matching row has a tracked_status or a seq >= meta.relay_low.
func (q search) onlyTracked() bool {
	return len(q.query.Statuses) > 0 && !slices.Contains(q.query.Statuses, store.StatusDispatched)
}

// trackedStatusesFor returns the values of tracked_status that rows of a status can have. It returns nil for dispatched
// rows, which have none.
func trackedStatusesFor(status string) []string {
	switch status {
	case store.StatusPending:
		return []string{store.StatusPending, store.TrackReplay, store.TrackHeld, store.TrackRepublish, store.TrackRedeliver}
	case store.StatusDispatching:
		return []string{store.StatusDispatching, store.TrackRepublish, store.TrackRedeliver}
	case store.StatusFailed:
		return []string{store.StatusFailed, store.TrackRetry, store.TrackRepublish, store.TrackRedeliver}
	case store.StatusSkipped:
		return []string{store.StatusSkipped}
	}
	return nil
}

// listColumns is rowColumns without the payload, which could make a page very large.
var listColumns = strings.Replace(store.RowColumns, "o.payload", "null::bytea", 1)

// read returns up to limit + 1 matches, and the lowest seq that it scanned, or 0 if no scan below that is needed.
func (q search) read(ctx context.Context, p indexScan) (found []store.Row, reached int64, err error) {
	if p.has("trace_id") || p.has("idempotency_key") { // these indexes lack seq, but match few enough rows to sort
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
		looked += step
		if low == 0 || len(found) > q.limit || looked >= maxScanRows || time.Now().After(q.deadline) {
			return found, low, nil
		}
		// Size the next step to fill the remaining time at the speed so far.
		pace := max(time.Since(began)/time.Duration(looked), time.Nanosecond)
		step = min(max(int(time.Until(q.deadline)/pace), minScanRows/2), maxScanRows-looked)
		before = low
	}
}

// readUnordered reads all matches of a selective index that lacks seq, and sorts them.
func (q search) readUnordered(ctx context.Context, p indexScan) ([]store.Row, error) {
	c := clauses{args: []any{p.equal[0].value, q.limit + 1}}
	c.add("o.seq < $%d", q.after.seq)
	q.addUnindexed(p, &c)
	query := `select ` + listColumns + ` from (select o.* from {{schema}}.outbox o where o.` + p.equal[0].column + ` = $1 offset 0) o where ` + c.where() + ` order by o.seq desc limit $2`
	return store.QueryAll(ctx, q.tx, store.ScanRow, q.schema.SQL(query), c.args...)
}

// step scans up to maxRows rows below before, and returns up to limit matches. low is the seq below which to continue,
// or 0 if there is no need to.
func (q search) step(ctx context.Context, p indexScan, before int64, limit, maxRows int) (found []store.Row, low int64, err error) {
	// Use "between": an equality would let the planner order by seq alone, and scan the whole table by that index.
	args, inner, order := []any{before, p.floor, maxRows}, "o.seq < $1 and o.seq >= $2", "o.seq desc"
	for _, e := range slices.Backward(p.equal) {
		args = append(args, e.value)
		inner = fmt.Sprintf("o.%s between $%d and $%[2]d and ", e.column, len(args)) + inner
		order = "o." + e.column + " desc, " + order
	}
	c := clauses{args: append(slices.Clone(args), limit)}
	last := len(c.args)
	q.addUnindexed(p, &c)
	query := `select ` + listColumns + ` from (select o.* from {{schema}}.outbox o where ` + inner + ` order by ` + order + ` limit $3) o where ` + c.where()
	if found, err = store.QueryAll(ctx, q.tx, store.ScanRow, q.schema.SQL(query+fmt.Sprintf(" order by %s limit $%d", order, last)), c.args...); err != nil || len(found) == limit || len(c.conditions) == 0 && len(found) < maxRows {
		return found, 0, err
	}
	var n int
	query = `select count(*), coalesce(min(o.seq), 0) from (select o.seq from {{schema}}.outbox o where ` + inner + ` order by ` + order + ` limit $3) o`
	if err := q.tx.QueryRow(ctx, q.schema.SQL(query), args...).Scan(&n, &low); err != nil || n < maxRows {
		return found, 0, err
	}
	return found, low, nil
}

// addUnindexed adds the conditions that the scan's index does not cover.
func (q search) addUnindexed(p indexScan, c *clauses) {
	q.query.addTo(c, func(column string) bool {
		return p.has(column) || column == "status" && len(p.equal) > 0 && p.equal[0].column == "tracked_status" && q.impliesStatus(p.equal[0].value)
	})
}

// impliesStatus reports whether every row with this tracked_status has one of the query's statuses.
func (q search) impliesStatus(tracked string) bool {
	return slices.Contains(q.query.Statuses, tracked) || tracked == store.TrackRetry || tracked == store.TrackReplay
}
