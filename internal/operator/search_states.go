package operator

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/taps"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/tenant"
)

// withStatuses returns the query with only the statuses that its states allow, since those choose the indexes. possible
// is false if no row of the outbox can match.
func (q Query) withStatuses() (_ Query, possible bool) {
	if len(q.States) == 0 {
		return q, true
	}
	var statuses []string
	for _, state := range q.States {
		for _, status := range eventstate.Statuses(state) {
			if !slices.Contains(statuses, status) && (len(q.Statuses) == 0 || slices.Contains(q.Statuses, status)) {
				statuses = append(statuses, status)
			}
		}
	}
	q.Statuses = statuses
	return q, len(statuses) > 0
}

// runningIDs returns a statement that selects the ids of the running events. Postgres hashes its result, while it would
// search an array once for each row.
func (q *Query) runningIDs(c *clauses) string {
	return `select unnest(` + c.parameter(store.UUIDs(store.OnlyUUIDs(q.Running))) + `::uuid[])`
}

// runningRows returns a statement that selects the rows of the running events.
func (q *Query) runningRows(c *clauses) string {
	return `select o.* from (select distinct * from (` + q.runningIDs(c) + `) r) r (id), lateral (select * from {{schema}}.outbox o where o.id = r.id offset 0) o`
}

// stateOfRow returns the SQL expression for the state of outbox row o.
func (q *Query) stateOfRow(c *clauses) string {
	return eventstate.SQL("o.status", "o.next_retry_at is not null", "o.id in ("+q.runningIDs(c)+")")
}

// stateOfFailure returns the SQL expression for the state of row f of table failure.
func (q *Query) stateOfFailure(c *clauses) string {
	const status = `(case when f.skipped then 'skipped' else 'failed' end)`
	return eventstate.SQL(status, "f.next_retry_at is not null", "f.seq in (select seq from ("+q.runningRows(c)+") o)")
}

// keeps applies the filters on status, state and tenant to a row that was read without them.
func (q *Query) keeps(r *store.Row) bool {
	switch {
	case len(q.Statuses) > 0 && !slices.Contains(q.Statuses, r.Status):
		return false
	case q.Tenant != "" && tenant.Of(r.Headers) != q.Tenant, q.hidesConsumer() && taps.IsSourceOrOn(r.Consumer, q.Unsearched):
		return false
	}
	return len(q.States) == 0 || slices.Contains(q.States, eventstate.Of(r.Status, r.NextRetryAt != nil, slices.Contains(q.Running, r.ID)))
}

// onlyRunning reports whether only running events can match. Their ids then serve the query.
func (q *Query) onlyRunning() bool {
	return len(q.States) > 0 && !slices.ContainsFunc(q.States, func(state string) bool { return state != eventstate.Running })
}

// wantsScheduled reports whether the query asks for scheduled events, and they can match. They have no status.
func (q *Query) wantsScheduled() bool {
	return slices.Contains(q.States, eventstate.Scheduled) && len(q.Statuses) == 0 && !q.hasFailureFilter()
}

// scheduledCursor begins the cursor of a page that ends among the scheduled events. No other cursor has a dot.
const scheduledCursor = "s."

func (s Schema) findScheduled(ctx context.Context, db SnapshotBeginner, q Query, limit int, cursor string) (page Page, err error) {
	err = pgx.BeginTxFunc(ctx, db, readcommitted.Snapshot, func(tx pgx.Tx) error {
		var c clauses
		q = q.withoutCopies()
		q.addTo(&c, func(string) bool { return false })
		page, err = s.pageOfScheduled(ctx, tx, c, len(q.Consumers) == 0, limit, strings.TrimPrefix(cursor, scheduledCursor))
		return err
	})
	if page.NextCursor != "" {
		page.NextCursor = scheduledCursor + page.NextCursor
	}
	return page, err
}
