package relay

import (
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/outbox/internal/store"
)

// An operator's decision after the publish needs a publish of its own. After a restart of the numbers another event may have the
// seq of one that was published.
const markRows = `
update {{schema}}.outbox o set
	status = case when u.done then 'dispatched' when o.status = 'pending' then 'dispatching' else o.status end,
	tracked_status = case when u.done or o.tracked_status is null then null when o.status in ('pending', 'dispatching') then 'dispatching' else 'failed' end,
	settled_at = case when u.done then now() end, unowned = case when u.done then true else o.unowned end,
	stream_seq = u.stream_seq, published_at = now() - u.age * interval '1 ms', updated_at = now()
from (select unnest($1::bigint[]), unnest($2::bigint[]), unnest($3::float8[]), unnest($4::int[]), unnest($5::bool[]), unnest($6::uuid[]))
	as u (seq, stream_seq, age, generation, done, id)
where o.seq = u.seq and o.id = u.id and o.generation = u.generation and (o.status = 'pending' or o.tracked_status in ('retry', 'republish', 'redeliver'))`

// Locked rows are left out of markRows: they stay pending, and are tracked in time.
// Only where it must be, since each row is then locked before it is updated.
const skipLockedMarks = ` and o.seq in (select l.seq from {{schema}}.outbox l where l.seq = any($1) for update skip locked)`

// mark marks rows as dispatching that were published a while ago and are still unsettled.
func (s *settler) mark(ctx context.Context, rows []*inFlightRow) error {
	if len(rows) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for chunk := range slices.Chunk(rows, 1000*s.toPostgres.scale()) {
		seqs, streamSeqs, ages := make([]int64, len(chunk)), make([]int64, len(chunk)), make([]float64, len(chunk))
		generations, done, ids := make([]int, len(chunk)), make([]bool, len(chunk)), make([]string, len(chunk))
		now := time.Now()
		for i, row := range chunk {
			seqs[i], streamSeqs[i], ages[i] = row.seq, int64(row.streamSeq), float64(now.Sub(row.publishedAt))/float64(time.Millisecond)
			generations[i], done[i], ids[i] = row.generation, row.unowned != "", row.id
		}
		s.highestMarked.Store(max(s.highestMarked.Load(), slices.Max(seqs)))
		update := func(statement string) error {
			// A mark that a crash forgets is made again after the row was published again under the
			// same message id, so the disk is not waited for.
			batch := s.lease.fenced(time.Second)
			batch.Queue(`select set_config('synchronous_commit', 'off', true)`)
			batch.Queue(s.cfg.Schema.SQL(statement), seqs, streamSeqs, ages, generations, done, store.UUIDs(ids))
			return s.commitMarks(ctx, batch, chunk)
		}
		err := update(markRows)
		if isLockTimeout(err) {
			err = update(markRows + skipLockedMarks)
		}
		if err != nil {
			return fmt.Errorf("mark rows: %w", err)
		}
		s.publisher.marked(chunk)
	}
	return nil
}

// markedUpTo is the number below which every row that was read is published and marked.
func (s *settler) markedUpTo() int64 {
	reached := s.progress.Load() + 1
	if seq, any := s.publisher.lowestSeq(); any {
		reached = min(reached, seq)
	}
	return reached
}

// isLockTimeout recognises that a statement gave up because a row is locked.
func isLockTimeout(err error) bool { return store.SQLState(err) == "55P03" }
