package outbox

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/readcommitted"
	"jetmesh/mesh"
)

// withoutOwnerMost is the number of rows counted of a consumer and state.
const withoutOwnerMost = 20_000

// Unrecorded sums up failed and skipped events of consumers without an owner, by consumer, type, aggregate type
// and status: an operator's decision about them is stored in the row alone, since no subscription has a record.
// It counts at most 20,000 of a consumer and state, of at most 100 consumers.
//
// Deprecated: [Schema.FailureSummary] counts all events that failed, exactly and faster.
func (o Operator) Unrecorded(ctx context.Context) ([]mesh.Summary, error) {
	o.Schema = cmp.Or(o.Schema, DefaultSchema)
	if err := o.Schema.check(); err != nil {
		return nil, err
	}
	var list []mesh.Summary
	err := pgx.BeginTxFunc(ctx, o.DB, readcommitted.Snapshot, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `select set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true), set_config('jit', 'off', true),
			set_config('plan_cache_mode', 'force_custom_plan', true), set_config('statement_timeout', '5s', true)`); err != nil {
			return err
		}
		var unowned []string
		for _, state := range append(trackedAs(StatusFailed), StatusSkipped) {
			rows, err := tx.Query(ctx, o.Schema.sql(trackedConsumers), state)
			if err != nil {
				return err
			}
			consumers, err := pgx.CollectRows(rows, pgx.RowTo[string])
			if err != nil {
				return err
			}
			unowned = append(unowned, consumers...)
		}
		slices.Sort(unowned)
		unowned = slices.Compact(unowned)
		if len(unowned) == 0 {
			return nil
		}
		owners, err := o.Mesh.Owners(ctx)
		if err != nil {
			return err
		}
		unowned = slices.DeleteFunc(unowned, func(c string) bool { return owners[c] != "" })
		for _, consumer := range unowned {
			rows, err := tx.Query(ctx, o.Schema.sql(withoutOwnerQuery), append(trackedAs(StatusFailed), StatusSkipped), consumer, withoutOwnerMost)
			if err != nil {
				return err
			}
			groups, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (g mesh.Summary, err error) {
				g.Consumer = consumer
				err = row.Scan(&g.EventType, &g.AggregateType, &g.Status, &g.Total, &g.Retryable, &g.Exhausted, &g.LastUpdatedAt)
				return g, err
			})
			if err != nil {
				return err
			}
			list = append(list, groups...)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("outbox: sum up failed events: %w", err)
	}
	return list, nil
}

// Each step jumps to the next consumer in the index outbox_tracked_consumer.
const trackedConsumers = `
with recursive c (consumer, n) as (
	(select consumer, 1 from {{schema}}.outbox where tracked_status between $1 and $1 order by tracked_status, consumer limit 1)
	union all
	select (select o.consumer from {{schema}}.outbox o where (o.tracked_status, o.consumer) > ($1, c.consumer) and o.tracked_status <= $1
		order by o.tracked_status, o.consumer limit 1), c.n + 1
	from c where c.consumer is not null and c.n < 100
)
select consumer from c where consumer is not null`

const withoutOwnerQuery = `
select o.event_type, o.aggregate_type, o.status, count(*), count(*) filter (where o.status = 'failed' and o.next_retry_at is not null),
	count(*) filter (where o.status = 'failed' and o.next_retry_at is null), max(o.updated_at)
from unnest($1::text[]) t (state), lateral (
	select * from {{schema}}.outbox o where o.tracked_status between t.state and t.state and o.consumer between $2 and $2
	order by o.tracked_status, o.consumer, o.seq limit $3
) o
where o.status in ('failed', 'skipped')
group by 1, 2, 3`
