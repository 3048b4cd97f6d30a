package relay

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/retry"
)

// A handover gives a consumer's unowned events to its new owner. Each row becomes pending in its next generation, and is
// then published in seq order. New events of an ordered owner wait until all its unowned rows are pending; see
// routes.awaitsHandoverLocked.
type handover struct {
	*session
	routes *routes
	given  map[string]int64 // by consumer: events given to the new owner so far, for the log line
}

const (
	handoverInterval = 250 * time.Millisecond
	maxHandoverPause = 4 * time.Second // longest backoff while a handover makes no progress
	handoverBatch    = 1000            // rows scanned per statement
)

func (h *handover) handoverLoop(ctx context.Context) error {
	h.given = map[string]int64{}
	for pause := handoverInterval; retry.Sleep(ctx, pause) == nil; {
		due := h.routes.handingOver()
		if len(due) == 0 {
			pause = handoverInterval
			continue
		}
		pause = retry.Next(pause, handoverInterval, maxHandoverPause)
		for _, consumer := range due {
			began := time.Now()
			moved, err := h.step(ctx, consumer)
			if err != nil && ctx.Err() == nil {
				h.logFault(zerolog.WarnLevel, err).Msg("cannot hand events over to their new owner, retrying")
			}
			if moved {
				pause = min(pause, time.Since(began)/4)
			}
		}
	}
	return nil
}

// handOverRows hands over the next rows of a consumer and advances meta.unowned_from, so the next relay resumes there.
// The cursor stops at a row that is locked.
//
// A row keeps its attempt, like its retry_count: an owner may have tried the event before NATS lost its store.
const handOverRows = `
with place as materialized (select (unowned_from ->> $1::text)::bigint as seq from {{schema}}.meta),
looked as materialized (
	select o.seq, ` + store.AwaitsOwner + ` as awaits from {{schema}}.outbox o
	where (o.consumer, o.seq) >= ($1, (select seq from place)) and o.consumer <= $1 and (select seq from place) is not null
	order by o.consumer, o.seq limit $2::int
),
held as materialized (
	select o.seq from {{schema}}.outbox o where o.seq = any(array(select seq from looked where awaits)) and ` + store.AwaitsOwner + `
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

// step gives a consumer's next unowned rows to its new owner, and reports whether further ones can follow at once.
func (h *handover) step(ctx context.Context, consumer string) (moved bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, h.tuning.SettleTimeout)
	defer cancel()
	h.routes.unowned.rows.Lock()
	defer h.routes.unowned.rows.Unlock()
	var given, from, next int64
	var done bool
	batch := h.lease.fenced(3 * time.Second)
	batch.Queue(forceIndexScans)
	batch.Queue(h.cfg.Schema.SQL(handOverRows), consumer, handoverBatch).QueryRow(func(row pgx.Row) error { return row.Scan(&given, &from, &next, &done) })
	if err := h.lease.commit(ctx, batch); err != nil {
		h.routes.reread(consumer, 0) // the transaction may have committed despite the error
		return false, fmt.Errorf("hand over the events of %s: %w", consumer, err)
	}
	defer h.wake.signal()
	log := h.log.With().Str("consumer", consumer).Str("subscription", h.routes.subscription(consumer)).Logger()
	if given > 0 {
		if h.given[consumer] == 0 {
			log.Info().Msg("handing over events that only taps have received")
		}
		h.given[consumer] += given
		h.stats.handedOver.Add(given)
		h.routes.reread(consumer, from)
	}
	if done {
		if n := h.given[consumer]; n > 0 {
			log.Info().Int64("events", n).Msg("handover finished")
		}
		delete(h.given, consumer)
		h.routes.handedOver(consumer)
	}
	return !done && next != from, nil
}
