package relay

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/store"
)

// A handover gives a consumer's unowned events to its new owner. Each row becomes pending in its next generation. It is
// then published to the owner alone, in seq order and as fast as the owner's credit allows.
//
// The owner's durable also receives the original messages, if the stream still holds them. The owner skips them. But
// the outcomes stream may hold an outcome of such a message, which settles the row. So a row is handed over only when its
// original message was delivered, and the stored outcomes are applied.
//
// New events of an ordered owner wait until all its unowned rows are pending; see routes.awaitsHandoverLocked.
type handover struct {
	*session
	routes    *routes
	publisher *publisher
	given     map[string]int64 // by consumer: events given to the new owner so far, for the log line
}

const (
	handoverInterval = 250 * time.Millisecond
	maxHandoverPause = 4 * time.Second // longest backoff while a handover makes no progress
	handoverTurn     = time.Second     // time that one consumer gets before the next one's turn
	handoverBatch    = 1000            // rows scanned per statement
)

func (h *handover) handoverLoop(ctx context.Context) error {
	h.given = map[string]int64{}
	for pause := handoverInterval; retry.Sleep(ctx, pause) == nil; {
		due := h.routes.dueHandovers()
		if len(due) == 0 {
			pause = handoverInterval
			continue
		}
		pause = retry.Next(pause, handoverInterval, maxHandoverPause)
		inFlight := h.publisher.unownedInFlight()
		for durable, consumers := range due {
			moved, err := h.toOwner(ctx, durable, consumers, inFlight)
			if err != nil && ctx.Err() == nil {
				h.logFault(zerolog.WarnLevel, err).Msg("cannot hand events over to their new owner, retrying")
			}
			if moved {
				pause = 0
			}
		}
	}
	return nil
}

// toOwner hands over events of each of a durable's consumers for a limited time, and reports whether any made progress.
func (h *handover) toOwner(ctx context.Context, durable string, consumers []dueHandover, inFlight map[string]bool) (moved bool, err error) {
	owner, open, err := h.openMessages(ctx, durable)
	if err != nil || owner == "" {
		return false, err
	}
	for _, c := range consumers {
		if inFlight[c.consumer] {
			continue
		}
		for turn := time.Now(); time.Since(turn) < handoverTurn; {
			began := time.Now()
			step, err := h.step(ctx, c, open)
			if err != nil {
				return moved, err
			}
			if step.given > 0 {
				if h.given[c.consumer] == 0 {
					h.log.Info().Str("consumer", c.consumer).Str("subscription", owner).Msg("handing over events that only taps have received")
				}
				h.given[c.consumer] += step.given
				h.stats.handedOver.Add(step.given)
				h.routes.reread(c.consumer, step.from)
			}
			if step.done {
				if n := h.given[c.consumer]; n > 0 {
					h.log.Info().Str("consumer", c.consumer).Str("subscription", owner).Int64("events", n).Msg("handover finished")
				}
				delete(h.given, c.consumer)
				h.routes.handedOver(c)
			}
			h.wake.signal()
			if step.done || step.next == step.from {
				break
			}
			moved = true
			if err := store.Throttle(ctx, time.Since(began)/4); err != nil {
				return moved, err
			}
		}
	}
	return moved, nil
}

// A seqRange is the stream sequences from first to last, inclusive.
type seqRange struct{ first, last uint64 }

// openMessages returns the name of a durable's subscription, and the range of messages that it has yet to
// deliver. It waits until the outcomes of all other messages are applied. owner is "" if the durable is gone.
func (h *handover) openMessages(ctx context.Context, durable string) (owner string, open seqRange, err error) {
	ctx, cancel := context.WithTimeout(ctx, h.tuning.SettleTimeout)
	defer cancel()
	info, err := h.streamInfo(ctx)
	if err != nil {
		return "", open, err
	}
	d, found, err := h.m.Durable(ctx, durable)
	if err != nil || !found {
		return "", open, err
	}
	// The ack floor would be safe too, but a retry of any other event can hold it back for hours.
	answered := d.Delivered
	if d.Lag() == 0 {
		answered = info.State.LastSeq
	}
	return d.Subscription, seqRange{max(answered+1, info.State.FirstSeq), info.State.LastSeq}, h.awaitStoredOutcomes(ctx)
}

// awaitStoredOutcomes waits until the outcomes that are stored now have been applied. An outcome is stored before its message
// is acked.
func (s *session) awaitStoredOutcomes(ctx context.Context) error {
	for _, source := range s.sourceIDs() {
		if err := AwaitOutcomes(ctx, s.m, source); err != nil {
			return err
		}
	}
	return nil
}

// AwaitOutcomes waits until the relay of a source has applied the outcomes that are stored now.
func AwaitOutcomes(ctx context.Context, m *mesh.Mesh, source string) error {
	stream, err := m.JetStream().Stream(ctx, m.Names.OutcomesStream())
	if err != nil {
		return fmt.Errorf("open stream %s: %w", m.Names.OutcomesStream(), err)
	}
	for {
		c, err := stream.Consumer(ctx, m.Names.OutcomesDurable(source))
		if err != nil {
			return fmt.Errorf("look up durable %s: %w", m.Names.OutcomesDurable(source), err)
		}
		if info := c.CachedInfo(); info.AckFloor.Stream >= stream.CachedInfo().State.LastSeq || info.NumPending == 0 && info.NumAckPending == 0 {
			return nil
		}
		if err := retry.Sleep(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
}

// handOverRows hands over the next rows of a consumer and advances meta.unowned_from, so the next relay resumes there.
// The cursor stops at a row that is locked or whose message may still produce an outcome.
//
// A row keeps its attempt, like its retry_count: an owner may have tried the event before NATS lost its store.
const handOverRows = `
with place as materialized (select (unowned_from ->> $1::text)::bigint as seq from {{schema}}.meta),
looked as materialized (
	select o.seq, ` + store.AwaitsOwner + ` as awaits, coalesce(o.stream_seq between $3 and $4, false) as open from {{schema}}.outbox o
	where (o.consumer, o.seq) >= ($1, (select seq from place)) and o.consumer <= $1 and (select seq from place) is not null
	order by o.consumer, o.seq limit $2::int
),
held as materialized (
	select o.seq from {{schema}}.outbox o where o.seq = any(array(select seq from looked where awaits and not open)) and ` + store.AwaitsOwner + `
	for update skip locked
),
given as (
	update {{schema}}.outbox o set status = 'pending', tracked_status = 'pending', unowned = false, generation = o.generation + 1,
		next_retry_at = null, settled_at = null, updated_at = now()
	where o.seq = any(array(select seq from held))
),
next as (
	select coalesce(min(seq) filter (where awaits and seq not in (select seq from held)), case when count(*) = $2::int then max(seq) + 1 end) as seq from looked
),
moved as (
	update {{schema}}.meta m set unowned_from = case when next.seq is null then m.unowned_from - $1 else m.unowned_from || jsonb_build_object($1, next.seq) end
	from next, place where next.seq is distinct from place.seq
)
select (select count(*) from held), coalesce(place.seq, 0), coalesce(next.seq, 0), next.seq is null from place, next`

// A handoverResult is the result of one handOverRows statement.
type handoverResult struct {
	given      int64
	from, next int64 // the consumer's seq in meta.unowned_from, before and after the statement
	done       bool
}

// step gives a consumer's next unowned rows to its new owner. It does nothing if the consumer has had new unowned
// events since c was listed, because the range open may not cover their messages.
func (h *handover) step(ctx context.Context, c dueHandover, open seqRange) (r handoverResult, err error) {
	ctx, cancel := context.WithTimeout(ctx, h.tuning.SettleTimeout)
	defer cancel()
	h.routes.unowned.rows.Lock()
	defer h.routes.unowned.rows.Unlock()
	if !h.routes.stillDue(c) {
		return r, nil
	}
	batch := h.lease.fenced(3 * time.Second)
	batch.Queue(forceIndexScans)
	batch.Queue(h.cfg.Schema.SQL(handOverRows), c.consumer, handoverBatch, int64(open.first), int64(open.last)).
		QueryRow(func(row pgx.Row) error { return row.Scan(&r.given, &r.from, &r.next, &r.done) })
	if err := h.lease.commit(ctx, batch); err != nil {
		h.routes.reread(c.consumer, 0) // the transaction may have committed despite the error
		return r, fmt.Errorf("hand over the events of %s: %w", c.consumer, err)
	}
	return r, nil
}
