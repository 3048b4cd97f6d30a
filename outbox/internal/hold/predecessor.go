package hold

import (
	"github.com/jackc/pgx/v5"

	"jetmesh/outbox/internal/store"
)

// fromEarlierRows selects the rows p before row r of its aggregate, latest first. The conditions avoid a plain
// equality, so that only the index outbox_aggregate provides the order.
const fromEarlierRows = `from {{schema}}.outbox p
	where (p.aggregate_id, p.seq) < (r.aggregate_id, r.seq) and p.aggregate_id >= r.aggregate_id
		and p.consumer = r.consumer and p.aggregate_type = r.aggregate_type
		and p.status <> 'skipped' and (p.status <> 'dispatched' or p.attempt > 0)
	order by p.aggregate_id desc, p.seq desc`

const selectPredecessors = `
select r.seq, p.id::text, p.tracked_status is not distinct from 'held', p.status = 'failed' and p.next_retry_at is null,
	coalesce(p.tracked_status in ('pending', 'replay', 'retry', 'republish', 'redeliver'), false)
from unnest($1::bigint[], $2::text[], $3::text[], $4::text[]) as r (seq, consumer, aggregate_type, aggregate_id),
	lateral (select p.id, p.status, p.tracked_status, p.next_retry_at ` + fromEarlierRows + ` limit 1) p
where p.status <> 'dispatched'`

// A Row identifies an outbox row as the relay has read it.
type Row struct {
	Seq                                  int64
	Generation                           int
	Consumer, AggregateType, AggregateID string
}

// A Predecessor is the unsettled event that a row must follow.
type Predecessor struct {
	ID              string
	Held, Exhausted bool
	Waiting         bool // the predecessor waits for a publish, unless one is in flight
}

// QueuePredecessors fills found, by seq, for the rows whose predecessor has not succeeded yet.
func QueuePredecessors(batch *pgx.Batch, schema store.Schema, rows []Row, found map[int64]Predecessor) {
	n := len(rows)
	seqs, consumers, types, ids := make([]int64, n), make([]string, n), make([]string, n), make([]string, n)
	for i, r := range rows {
		seqs[i] = r.Seq
		consumers[i] = r.Consumer
		types[i] = r.AggregateType
		ids[i] = r.AggregateID
	}
	batch.Queue(schema.SQL(selectPredecessors), seqs, consumers, types, ids).Query(func(rows pgx.Rows) error {
		var seq int64
		var p Predecessor
		_, err := pgx.ForEachRow(rows, []any{&seq, &p.ID, &p.Held, &p.Exhausted, &p.Waiting}, func() error {
			found[seq] = p
			return nil
		})
		return err
	})
}
