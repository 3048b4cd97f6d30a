package topiclog

import (
	"context"
	"fmt"
	"time"

	"jetmesh/internal/retry"
)

const (
	maxNumbered = 1000 // events per transaction

	// While writers do not notify, the live loop polls. The pause doubles from minPoll while it finds nothing.
	minPoll     = 4 * time.Millisecond
	maxBusyPoll = 16 * time.Millisecond
)

// liveLoop numbers new events, and copies them for the subscribers that are at the head.
func (l *Log) liveLoop(ctx context.Context) {
	pause, failures, expected := minPoll, 0, false
	for ctx.Err() == nil {
		found, err := l.published.Swap(false) || expected, error(nil)
		if !found {
			err = l.read(ctx, anyUnnumbered, nil, []any{&found}, nil)
		}
		numbered := 0
		if found {
			l.used.Store(true)
			// One subscriber's copy can fail the step. The backlog loop finds that subscriber, so number without copying.
			numbered, err = l.liveStep(ctx, failures == 0)
		}
		if err != nil {
			if failures++; failures > 1 {
				l.failed(ctx, "number", err)
				_ = retry.Sleep(ctx, retry.Delay(failures, 10*time.Millisecond, 2*time.Second)) // the loop checks ctx
			}
			continue
		}
		notifies := l.notifies.Load()
		failures, expected = 0, numbered >= maxNumbered || numbered > 0 && !notifies
		switch {
		case numbered >= maxNumbered:
			continue
		case notifies || !l.used.Load():
			pause = retry.Next(pause, minPoll, l.PollInterval)
		case numbered > 0:
			pause = minPoll
		default:
			pause = retry.Next(pause, minPoll, maxBusyPoll)
		}
		// A commit that races with the start of notifications sends none, so poll a few times after a change.
		if l.wakeLive.wait(ctx, pause) && !l.published.Load() && l.used.Load() {
			pause = minPoll
		}
	}
}

const anyUnnumbered = `select (select seq from {{schema}}.topic_event where position is null order by seq limit 1) is not null`

// number gives the next $1 events the positions after $2, and a time not before $3. It returns each type's head,
// and leaves the types in the setting jetmesh.numbered.
//
// The update looks its values up in a JSON object, because a join could be planned as a loop over both sides.
const number = `
with fresh as materialized (
	select id, seq, event_type, $2::bigint + row_number() over (order by seq, id) as position,
		row_number() over (partition by event_type order by seq, id)
			+ coalesce((select published from {{schema}}.topic t where t.event_type = e.event_type), 0) as ordinal
	from (select id, seq, event_type from {{schema}}.topic_event where position is null order by seq fetch first ($1::int) rows with ties) e
),
clock as materialized (select greatest(clock_timestamp(), $3::timestamptz) as at),
numbered as (
	update {{schema}}.topic_event e set numbered_at = (select at from clock), (position, ordinal) = (
		select (n -> 0)::bigint, (n -> 1)::bigint
		from (select (select jsonb_object_agg(id, array[position, ordinal]) from fresh) -> e.id::text offset 0) x (n))
	where position is null and seq <= (select max(seq) from fresh)
),
types as (
	insert into {{schema}}.topic (event_type, published, last_position, last_at)
	select event_type, max(ordinal), max(position), (select at from clock) from fresh group by event_type
	on conflict (event_type) do update set published = excluded.published, last_position = excluded.last_position, last_at = excluded.last_at
	returning event_type, last_position, last_at
)
select *, (select set_config('jetmesh.numbered', array_agg(event_type)::text, true) is null from types) from types`

// liveConsumers selects the subscribers of the types that were just numbered, except those in $1.
const liveConsumers = `
select distinct s.consumer from unnest(nullif(current_setting('jetmesh.numbered', true), '')::text[]) t (name), lateral (
	select consumer from {{schema}}.topic_subscriber where event_type = t.name and not removed offset 0) s
where s.consumer <> all($1::text[])`

var copyLive = copyStatement(liveConsumers)

// liveStep numbers one batch of events. With andCopy, it copies them for live subscribers in the same transaction.
func (l *Log) liveStep(ctx context.Context, andCopy bool) (numbered int, err error) {
	if err := l.ensureLoaded(ctx); err != nil {
		return 0, err
	}
	l.steps.RLock()
	defer l.steps.RUnlock()
	l.mu.Lock()
	head, headTime, others := l.head, l.headTime, make([]string, 0, len(l.backlog))
	for consumer := range l.backlog {
		others = append(others, consumer)
	}
	andCopy = andCopy && len(l.byType) > 0
	l.mu.Unlock()

	var (
		heads     = map[string]int64{}
		eventType string
		position  int64
		moves     []move
	)
	batch := l.begin(copyLockTimeout, liveLock)
	l.queue(batch, number, []any{maxNumbered, head, headTime}, []any{&eventType, &position, &headTime, nil}, func() {
		heads[eventType], numbered = position, max(numbered, int(position-head))
	})
	if andCopy {
		l.queueCopy(batch, copyLive, others, maxBatch, &moves)
	}
	if err := l.commit(ctx, batch); err != nil {
		l.loaded.Store(false) // the transaction may have committed
		return 0, fmt.Errorf("number published events: %w", err)
	}
	if numbered == 0 {
		return 0, nil
	}
	l.Metrics.published.Add(int64(numbered))

	l.mu.Lock()
	defer l.mu.Unlock()
	l.session.Arrived(numbered, l.applyMoves(moves))
	l.head, l.headTime = head+int64(numbered), headTime
	for eventType, position := range heads {
		l.heads[eventType] = position
		for _, s := range l.byType[eventType] {
			if s.places[eventType] < position {
				l.toBacklog(s)
				l.wakeBacklog.send()
			} else if !s.unsettled.counted || !l.mayCopy(s) {
				l.toBacklog(s)
			}
		}
	}
	return numbered, nil
}
