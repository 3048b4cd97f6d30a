package relay

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// A killed relay leaves rows that do not record their messages. The next one publishes them again, and NATS drops the
// duplicates. After the dedupe window it would not, and a line would have two messages.

// selectLastMarked selects the stream sequence of the latest message that a row from $1 on waits for. Rows are marked in
// the order of their messages.
const selectLastMarked = `select coalesce(max(stream_seq) filter (where status = 'dispatching'), 0) from {{schema}}.outbox where seq >= $1`

// markFoundHeads leaves out the rows that have asked for another message. It returns the highest seq.
const markFoundHeads = `
with marked as (
	update {{schema}}.outbox o set status = 'dispatching', tracked_status = case when o.tracked_status is not null then 'dispatching' end,
		stream_seq = u.stream_seq, published_at = u.at, updated_at = now()
	from unnest($1::uuid[], $2::int[], $3::bigint[], $4::timestamptz[]) u (id, generation, stream_seq, at)
	where o.id = u.id and case when o.generation = u.generation and o.status = 'pending'
		then o.after_published is null and coalesce(o.tracked_status, 'pending') in ('pending', 'held', 'replay') end
	returning o.seq
)
select coalesce(max(seq), 0) from marked`

// foundHeads are the columns of markFoundHeads.
type foundHeads struct {
	ids         []string
	generations []int
	streamSeqs  []int64
	stored      []time.Time
}

// markOldHeads records the old heads that still wait in the stream. A delivered one needs no record, since its
// redelivery returns to its row. The search is bounded, because the relay publishes nothing until it ends.
func (s *session) markOldHeads(ctx context.Context, front *readProgress, routes *routes, p *publisher) error {
	if s.maxReadable(ctx) < math.MaxInt32 || s.m.Now().Sub(p.stream.CachedInfo().State.FirstTime) < p.dedupeWindow/2 {
		return nil
	}
	var found foundHeads
	lastMarked := int64(-1)
	reading, cancel := context.WithTimeout(ctx, sentTimeout)
	defer cancel()
	for _, owner := range routes.list() {
		if !owner.Ordered || owner.Pending == 0 {
			continue
		}
		if lastMarked < 0 {
			if err := s.db.ByIndex().QueryRow(ctx, s.cfg.Schema.SQL(selectLastMarked), front.low.Load()).Scan(&lastMarked); err != nil {
				return fmt.Errorf("look for sent rows: %w", err)
			}
		}
		for _, filter := range owner.Filters {
			s.readOldHeads(reading, p, filter, max(owner.Delivered, uint64(lastMarked))+1, &found)
		}
	}
	if len(found.ids) == 0 {
		return nil
	}
	var highest int64
	batch := s.lease.fenced(3 * time.Second)
	batch.Queue(forceIndexScans)
	batch.Queue(s.cfg.Schema.SQL(markFoundHeads), store.UUIDs(found.ids), found.generations, found.streamSeqs, found.stored).
		QueryRow(func(row pgx.Row) error { return row.Scan(&highest) })
	if err := s.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("mark rows: %w", err)
	}
	front.highestMarked.Store(max(front.highestMarked.Load(), highest))
	return nil
}

func (s *session) readOldHeads(ctx context.Context, p *publisher, filter string, from uint64, found *foundHeads) {
	for {
		raw, err := streamread.First(ctx, p.stream, filter, from)
		if err != nil || raw == nil || raw.Sequence < from || s.m.Now().Sub(raw.Time) < p.dedupeWindow/2 {
			return
		}
		from = raw.Sequence + 1
		e, err := mesh.ParseMessage(raw.Header, raw.Data)
		if err == nil && e.Source == s.sourceID && raw.Header.Get(wire.HeaderAfter) == wire.AfterNothing && store.CheckUUID("id", e.ID) == nil && !raw.Time.IsZero() {
			found.ids = append(found.ids, e.ID)
			found.generations = append(found.generations, e.Generation)
			found.streamSeqs = append(found.streamSeqs, int64(raw.Sequence))
			found.stored = append(found.stored, raw.Time)
		}
	}
}
