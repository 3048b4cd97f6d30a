package relay

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"

	"jetmesh/internal/obs/measure"
	"jetmesh/internal/outbox/store"
)

// markPublishedRows records the publish of rows. It compares the generation, because an operator's decision after the
// publish needs its own publish. It compares the id, because another event may have the same seq after a reset of the
// sequence. It leaves a row that was postponed or returned since it was read: NATS has dropped that stale
// publish as a duplicate. The case expression is for the planner, as in settleFirstSuccesses.
const markPublishedRows = `
update {{schema}}.outbox o set
	status = case when o.status = 'pending' then 'dispatching' else o.status end,
	tracked_status = case when o.tracked_status is null then null when o.status in ('pending', 'dispatching') then 'dispatching' else 'failed' end,
	settled_at = null, stream_seq = u.stream_seq, published_at = now() - u.age * interval '1 ms', updated_at = now()
from (select unnest($1::bigint[]), unnest($2::bigint[]), unnest($3::float8[]), unnest($4::int[]), unnest($5::uuid[]), unnest($6::int[]),
	unnest($7::bigint[])) as u (seq, stream_seq, age, generation, id, attempt, replaces)
where o.seq = u.seq and case when o.id = u.id and o.generation = u.generation
	then (o.status = 'pending' or o.tracked_status in ('retry', 'republish') or o.tracked_status = 'redeliver' and o.attempt <= u.attempt)
		and (o.tracked_status = 'redeliver' and o.stream_seq <> u.replaces and o.stream_seq >= u.stream_seq) is not true end`

// skipLockedMarks makes markPublishedRows skip locked rows, which stay pending until the sweep gives them a
// tracked_status. It is only a fallback, because it locks each row before updating it. "is true" keeps the subquery
// from becoming a join, which may run it once for each row.
const skipLockedMarks = ` and (o.seq in (select l.seq from {{schema}}.outbox l where l.seq = any($1) for update skip locked)) is true`

// mark sets published rows that are still unsettled to dispatching.
func (s *settler) mark(ctx context.Context, rows []*inFlightRow) error {
	if len(rows) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.tuning.SettleTimeout)
	defer cancel()
	for chunk := range slices.Chunk(rows, 1000*s.toPostgres.scale()) {
		seqs, streamSeqs, ages := make([]int64, len(chunk)), make([]int64, len(chunk)), make([]float64, len(chunk))
		generations, ids := make([]int, len(chunk)), make([]string, len(chunk))
		attempts, replaces := make([]int, len(chunk)), make([]int64, len(chunk))
		now := time.Now()
		for i, row := range chunk {
			seqs[i] = row.seq
			streamSeqs[i] = int64(row.streamSeq)
			ages[i] = measure.Milliseconds(now.Sub(row.publishedAt))
			generations[i] = row.generation
			ids[i] = row.id
			attempts[i] = row.lastAttempt
			replaces[i] = int64(row.lostSeq)
		}
		s.highestMarked.Store(max(s.highestMarked.Load(), slices.Max(seqs)))
		update := func(statement string) error {
			// Commit asynchronously. If a crash loses this update, the event is republished, deduplicated and recorded
			// again.
			batch := s.lease.fenced(time.Second)
			batch.Queue(`select set_config('synchronous_commit', 'off', true)`)
			batch.Queue(s.cfg.Schema.SQL(statement), seqs, streamSeqs, ages, generations, store.UUIDs(ids), attempts, replaces)
			return s.lease.commit(ctx, batch)
		}
		err := update(markPublishedRows)
		if isLockTimeout(err) {
			err = update(markPublishedRows + skipLockedMarks)
		}
		if err != nil {
			return fmt.Errorf("mark rows: %w", err)
		}
		s.publisher.marked(chunk)
	}
	return nil
}

// markedUpTo returns the seq below which no row is still in flight.
func (s *settler) markedUpTo() int64 {
	reached := s.progress.Load() + 1
	if seq, ok := s.publisher.lowestSeq(); ok {
		reached = min(reached, seq)
	}
	return reached
}

// isLockTimeout reports whether a statement failed by lock_timeout.
func isLockTimeout(err error) bool { return store.SQLState(err) == pgerrcode.LockNotAvailable }
