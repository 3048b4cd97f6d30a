package outbox

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/eventstate"
	"jetmesh/outbox/internal/store"
)

// An event that an ordered subscriber has postponed, and that has never failed, is waiting. Table failure lacks it, so a
// query for postponed events has two parts.

// waitingPart returns the part of a query for postponed events that table failure cannot answer.
func (q Query) waitingPart() (_ Query, found bool) {
	if q.Planned == nil || !*q.Planned || !slices.Contains(q.States, eventstate.Waiting) || q.hasFilterOnFailure() {
		return q, false
	}
	q.States = []string{eventstate.Waiting}
	return q.withStatuses()
}

// isWaitingPart reports whether the query asks only for postponed events that are waiting.
func (q *Query) isWaitingPart() bool {
	return q.Planned != nil && *q.Planned && slices.Equal(q.States, []string{eventstate.Waiting}) && !q.hasFilterOnFailure()
}

// postponed reads one page of both parts.
func (q search) postponed(ctx context.Context, waiting Query) (items []Row, next pagePosition, err error) {
	if items, next, err = q.failures(ctx); err != nil {
		return nil, next, err
	}
	q.query = waiting
	if _, err := q.tx.Exec(ctx, indexesOnly); err != nil {
		return nil, next, err
	}
	more, cut, err := q.scan(ctx)
	next.seq = max(next.seq, cut)
	items = slices.DeleteFunc(append(items, more...), func(r Row) bool { return r.Seq < next.seq })
	slices.SortFunc(items, func(a, b Row) int { return cmp.Compare(b.Seq, a.Seq) })
	if len(items) > q.limit {
		items = items[:q.limit]
		next.seq = items[q.limit-1].Seq
	}
	return items, next, err
}

// waitsOf reads why rows wait. A row without a stored wait may be postponed according to table failure.
var waitsOf = `
select o.seq, coalesce(` + eventstate.WaitSQL + `, 'postponed'), o.wait_since is not null and ` + eventstate.WaitSQL + ` is not null,
	` + store.HexTimes("case when "+eventstate.WaitSQL+" is not null and o.wait_since is not null then o.wait_since else coalesce(f.first_failed_at, o.updated_at) end") + `
from unnest($1::bigint[]) asked (seq), lateral (select * from {{schema}}.outbox o where o.seq = asked.seq offset 0) o
	left join {{schema}}.failure f on f.seq = o.seq
where ` + eventstate.WaitSQL + ` is not null or f.planned`

func (private) Waits(ctx context.Context, s Schema, db Querier, seqs []int64) (map[int64]eventstate.StoredWait, error) {
	if err := s.Check(); err != nil || len(seqs) == 0 {
		return nil, err
	}
	waits := map[int64]eventstate.StoredWait{}
	scan := func(row pgx.CollectableRow) (seq int64, err error) {
		var w eventstate.StoredWait
		var kind string
		err = withHexTimes(row.Scan)(&seq, &kind, &w.InOrder, &w.Since)
		w.Kind = eventstate.Wait(kind)
		waits[seq] = w
		return seq, err
	}
	if _, err := store.QueryAll(ctx, withOwnSettings(db), scan, s.SQL(waitsOf), seqs); err != nil {
		return nil, fmt.Errorf("outbox: read why events wait: %w", s.explainMissing(err))
	}
	return waits, nil
}
