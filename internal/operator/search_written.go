package operator

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/outbox/store"
)

func (q *Query) hasWrittenFilter() bool { return !q.WrittenFrom.IsZero() || !q.WrittenTo.IsZero() }

// withoutCopies returns the query for rows among which there is no copy. Their created_at is the time of their write.
func (q Query) withoutCopies() Query {
	if q.WrittenFrom.After(q.CreatedFrom) {
		q.CreatedFrom = q.WrittenFrom
	}
	if q.CreatedTo.IsZero() || !q.WrittenTo.IsZero() && q.WrittenTo.Before(q.CreatedTo) {
		q.CreatedTo = q.WrittenTo
	}
	q.WrittenFrom, q.WrittenTo = time.Time{}, time.Time{}
	return q
}

// narrowToWritten adds the bounds on created_at that follow from the filter on the time of the write, since only that
// column has indexes. Call it before a statement uses the query.
func (s Schema) narrowToWritten(ctx context.Context, db Querier, q Query) (Query, error) {
	if !q.hasWrittenFilter() {
		return q, nil
	}
	narrowed := q.withoutCopies()
	if used, err := s.usesLog(ctx, db); err != nil || !used {
		return narrowed, err
	}
	q.CreatedFrom = narrowed.CreatedFrom
	return q, nil
}

// usesLog reports whether the outbox has published events, as far as the user may know. It asks for the privileges
// first, because only users of topics need them.
func (s Schema) usesLog(ctx context.Context, db Querier) (bool, error) {
	for _, statement := range []string{
		`select (has_table_privilege(to_regclass('{{schema}}.topic'), 'select') and has_table_privilege(to_regclass('{{schema}}.topic_event'), 'select')) is true`,
		`select exists (select from {{schema}}.topic)`,
	} {
		if answer, err := store.QueryAll(ctx, db, pgx.RowTo[bool], s.SQL(statement)); err != nil || !answer[0] {
			return false, err
		}
	}
	return true, nil
}

// isWrittenInPeriod returns the SQL condition of WrittenFrom and WrittenTo on outbox row o.
func (q *Query) isWrittenInPeriod(c *clauses) string {
	if !q.hasWrittenFilter() {
		return "true"
	}
	from, to := "null", "null"
	if !q.WrittenFrom.IsZero() {
		from = c.parameter(q.WrittenFrom)
	}
	if !q.WrittenTo.IsZero() {
		to = c.parameter(q.WrittenTo)
	}
	return store.WrittenAt + " <@ tstzrange(" + from + ", " + to + ")" // a range needs only one lookup in the log
}
