package outbox

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/readcommitted"
	"jetmesh/internal/retry"
)

// scheduleEvery is the pause between looks for due events. A look reads the first entry of an index.
const scheduleEvery = 500 * time.Millisecond

// scheduleLoop moves due events into the outbox. It writes like any service, so it needs no fence.
func (s *session) scheduleLoop(ctx context.Context) error {
	for {
		pause := scheduleEvery
		switch moved, err := s.moveDue(ctx); {
		case err != nil && ctx.Err() == nil:
			s.fault(zerolog.WarnLevel, err).Msg("scheduled events cannot be moved to the outbox, trying again")
			pause = 2 * time.Second
		case moved > 0:
			s.wake.signal()
			pause = 10 * time.Millisecond
		}
		if retry.Sleep(ctx, pause) != nil {
			return nil
		}
	}
}

const anyDue = `select coalesce((select not_before <= now() from {{schema}}.scheduled order by not_before limit 1), false)`

// moveDueEvents deletes an event only if the outbox has it afterwards, or has the same action under its key. Locking the rows
// gives the transaction its id before a row draws its number, as in [insert].
const moveDueEvents = `
with due as materialized (
	select * from {{schema}}.scheduled where not_before <= now() order by not_before, id limit 500 for update skip locked
),
written as (
	insert into {{schema}}.outbox (` + writtenColumns + `) select ` + writtenColumns + ` from due order by not_before, id
	on conflict do nothing returning id
),
blocked as (
	update {{schema}}.scheduled s set not_before = now() + interval '1 minute'
	where id = any(array(select id from due except select id from written)) and (consumer, event_type) not in (
		select consumer, event_type from {{schema}}.outbox o where o.id = s.id or o.idempotency_key = s.idempotency_key)
	returning id
),
deleted as (
	delete from {{schema}}.scheduled where id = any(array(select id from due except select id from blocked))
)
select (select count(*) from due), count(*), coalesce(min(id::text), '') from blocked`

// moveDue handles one batch and returns its size.
func (r *Relay) moveDue(ctx context.Context) (n int, err error) {
	var due bool
	if err := r.db.QueryRow(ctx, r.cfg.Schema.sql(anyDue)).Scan(&due); err != nil || !due {
		return 0, err
	}
	var blocked int
	var example string
	batch := readcommitted.NewBatch()
	// Below deadlock_timeout: if a service writes the same key and then cancels the event, the relay gives way.
	batch.Queue(`select set_config('lock_timeout', '250', true), ` + survive)
	batch.Queue(r.cfg.Schema.sql(moveDueEvents)).QueryRow(func(row pgx.Row) error { return row.Scan(&n, &blocked, &example) })
	if err = r.db.Send(ctx, batch); err == nil && blocked > 0 {
		r.log.Warn().Int("events", blocked).Str("event_id", example).Msg("scheduled events wait another minute: other events have their keys")
	}
	return n, err
}
