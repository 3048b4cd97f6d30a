package operator

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/taps"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/tenant"
)

// failures reads one page of failed and skipped events, using table failure. That table has no tenant and no time of
// publication, so a search for those takes further steps while its budget lasts.
func (q search) failures(ctx context.Context) (items []store.Row, next pagePosition, err error) {
	ends := time.Now().Add(q.budget())
	for step := q.limit + 1; ; step = min(4*step, minScanRows) {
		rows, err := q.failuresStep(ctx, step)
		if err != nil {
			return nil, pagePosition{}, err
		}
		for i := range rows {
			if !rows[i].matches {
				continue
			}
			if len(items) == q.limit {
				return items, next, nil
			}
			items = append(items, rows[i].Row)
			next = rows[i].position
		}
		if len(rows) < step {
			return items, pagePosition{}, nil
		}
		q.after = rows[step-1].position
		if time.Now().After(ends) {
			return items, q.after, nil
		}
	}
}

// A failedRow is a row that matches the conditions on table failure.
type failedRow struct {
	store.Row
	position pagePosition
	matches  bool // it also matches the others
}

// failuresStep reads up to step rows after the search's position.
func (q search) failuresStep(ctx context.Context, step int) ([]failedRow, error) {
	f := &q.query
	c := clauses{args: []any{step}}
	order := "f.seq desc"
	switch first := q.after.seq == math.MaxInt64; {
	case f.LatestFailed:
		order = "f.failed_at desc, f.seq desc"
		if !first {
			c.args = append(c.args, q.after.at)
			c.add("(f.failed_at, f.seq) < ($2, $%d)", q.after.seq)
		}
	case !first:
		c.add("f.seq < $%d", q.after.seq)
	}
	f.addFailures(&c)
	inPeriod := f.isWrittenInPeriod(&c)
	rows, err := q.tx.Query(ctx, q.schema.SQL(`select `+listColumns+`, f.failed_at, `+inPeriod+`
		from (select f.seq, f.failed_at from {{schema}}.failure f where `+c.where()+` order by `+order+` limit $1) f,
			lateral (select * from {{schema}}.outbox o where o.seq = f.seq offset 0) o
		order by `+order), c.args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (failedRow, error) {
		var at time.Time
		var matches bool
		r, err := store.ScanColumns(func(to ...any) error { return row.Scan(append(to, &at, &matches)...) })
		if !f.LatestFailed {
			at = time.Time{}
		}
		return failedRow{r, pagePosition{r.Seq, at}, matches && f.keeps(&r)}, err
	})
}

// addFailures adds the query's conditions on f, a row of table failure, except those of [Query.beyondFailure].
func (q *Query) addFailures(c *clauses) {
	q.addFailureStatus(c)
	if len(q.States) > 0 {
		c.add(q.stateOfFailure(c)+" = any($%d)", q.States)
	}
	for _, v := range []struct {
		column string
		values []string
	}{{"consumer", q.Consumers}, {"event_type", q.Types}, {"aggregate_type", q.AggregateTypes}, {"error_code", q.ErrorCodes}, {"variant", q.Variants}} {
		if len(v.values) > 0 {
			c.add("f."+v.column+" = any($%d)", v.values)
		}
	}
	if q.hidesConsumer() {
		c.add(taps.NotSourceOrOn("f.consumer", "$%[1]d"), q.Unsearched)
	}
	if q.ErrorText != "" {
		c.add("strpos(f.error_text, lower($%d)) > 0", q.ErrorText)
		if q.Hidden != nil {
			text := len(c.args)
			c.add(fmt.Sprintf("left(f.error_text, strpos(f.error_text, lower($%d)) + length(lower($%[1]d)) - 1) !~ $%%d", text), q.Hidden.String())
		}
	}
	if len(q.Fingerprints) > 0 {
		list := make([]int64, len(q.Fingerprints))
		for i, text := range q.Fingerprints {
			bits, _ := strconv.ParseUint(text, 16, 64) // Query.check has validated the text
			list[i] = int64(bits)
		}
		c.add("f.fingerprint = any($%d)", list)
	}
	for _, v := range []struct {
		condition string
		at        time.Time
	}{{"f.created_at >= $%d", q.CreatedFrom}, {"f.created_at < $%d", q.CreatedTo}, {"f.failed_at >= $%d", q.FailedFrom}} {
		if !v.at.IsZero() {
			c.add(v.condition, v.at)
		}
	}
	if named := q.identifiers(c); named != "" {
		c.conditions = append(c.conditions, "f.seq = any(array(select o.seq from {{schema}}.outbox o where o.tracked_status is not null and "+named+"))")
	}
}

// beyondFailure returns the conditions on outbox row o that table failure has no columns for, or "".
func (q *Query) beyondFailure(c *clauses) string {
	switch {
	case q.Tenant != "":
		return tenant.OfSQL("o.headers") + " = " + c.parameter(q.Tenant) + " and " + q.isWrittenInPeriod(c)
	case q.hasWrittenFilter():
		return q.isWrittenInPeriod(c)
	}
	return ""
}

// addFailureStatus adds the conditions for Statuses, Exhausted and Planned on table failure.
func (q *Query) addFailureStatus(c *clauses) {
	if len(q.Statuses) > 0 {
		var skipped []bool
		for _, status := range q.Statuses {
			if status == store.StatusFailed || status == store.StatusSkipped {
				skipped = append(skipped, status == store.StatusSkipped)
			}
		}
		c.add("f.skipped = any($%d::bool[])", skipped)
	}
	if q.Exhausted != nil {
		c.add("not f.skipped and (f.next_retry_at is null) = $%d", *q.Exhausted)
	}
	if q.Planned != nil {
		c.add("f.planned = $%d", *q.Planned)
	}
}
