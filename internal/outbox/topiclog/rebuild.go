package topiclog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

const (
	maxSkipped   = 1000 // copies per call of Session.Skip
	runsInterval = time.Second
)

// runsLoop serves the subscribers that are being rebuilt.
func (l *Log) runsLoop(ctx context.Context) {
	for ctx.Err() == nil {
		l.logFailure(ctx, "rebuild", errors.Join(l.endRuns(ctx), l.answerSurveys(ctx)))
		l.wakeRuns.Wait(ctx, runsInterval)
	}
}

// EndMissedRuns skips the copies that a rebuild has superseded without this outbox. A rebuild waits only for the
// outboxes that have a report, so after NATS has lost its store it passes over one whose relay is away.
//
// Call it before Run, and before the relay publishes. It tries again during an outage, but only for a while, because
// written events wait too.
func (l *Log) EndMissedRuns(ctx context.Context) {
	for began := time.Now(); ; {
		err := l.endRunsIfUnlisted(ctx)
		if mayPass(err) && time.Since(began) < recoverTimeout && retry.Sleep(ctx, runsInterval) == nil {
			continue
		}
		if l.topicsInUse.Load() {
			l.logFailure(ctx, "rebuild", err)
		}
		return
	}
}

// mayPass reports whether an error comes from an outage or a lock.
func mayPass(err error) bool {
	return bus.Unreachable(err) || anydriver.IsUnreachable(err) || store.SQLState(err) == pgerrcode.LockNotAvailable
}

func (l *Log) endRunsIfUnlisted(ctx context.Context) error {
	index, _, err := l.store.Index(ctx)
	if err != nil || len(index.Consumers) == 0 || slices.Contains(index.Outboxes, l.Source) {
		return err
	}
	if err := l.sync(ctx); err != nil {
		return err
	}
	return l.endRuns(ctx)
}

func (l *Log) endRuns(ctx context.Context) (err error) {
	runs := map[string]int{}
	l.mu.Lock()
	for consumer, s := range l.all {
		if s.mayHaveSupersededCopies() {
			runs[consumer] = s.Run
		}
	}
	l.mu.Unlock()
	for consumer, run := range runs {
		if failure := l.endRun(ctx, consumer, run); failure != nil {
			err = errors.Join(err, fmt.Errorf("end the earlier run of %s: %w", consumer, failure))
		}
	}
	return err
}

// Superseded is the SQL condition that outbox row o must not be delivered, because a rebuild has replaced it. The row
// must be a copy from an earlier run, or an operator's edit of such a copy. In addition, either the current run
// delivers the same event, or the subscriber's own code has emptied the read model for the current run. Any other copy
// from an earlier run must still be delivered, because the subscriber would otherwise never get its event.
//
// The condition recognises a copy by its id, because an event written directly to the outbox may carry a copy's
// headers.
const Superseded = `case when o.headers ->> '` + mesh.PublishedIDHeader + `' ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' then exists (
	select from (select (o.headers ->> '` + mesh.PublishedIDHeader + `')::uuid as event,
			coalesce(o.headers ->> '` + subscribers.OriginalHeader + `', o.headers ->> '` + subscribers.ReplacesHeader + `', o.id::text) as copy offset 0) c,
		{{schema}}.topic_subscriber s
	where s.consumer = o.consumer and s.event_type = o.event_type
		and c.copy in (select {{schema}}.topic_copy_id(c.event, s.consumer, run)::text from generate_series(0, s.run - 1) run)
		and ((s.marks ->> 'emptied')::int = s.run
			or (select not s.removed and ` + isWanted + ` from {{schema}}.topic_event e where e.id = c.event)
			or (select true from {{schema}}.outbox n where n.id = {{schema}}.topic_copy_id(c.event, s.consumer, s.run)))
) else false end`

// earlierCopies selects the consumer's unsettled copies that are superseded. It lists the newest first, because
// skipping an exhausted copy would release the held copies behind it.
const earlierCopies = `select o.id::text from (` + unsettledRows + `) o where ` + Superseded + ` order by o.seq desc`

// disownCopies clears the unowned flag of superseded copies that only taps have received, so that they are not handed
// over to a later owner. If the consumer has no unowned events, meta.unowned_from has no entry for it and the statement
// reads no outbox row.
const disownCopies = `
update {{schema}}.outbox set unowned = false where seq = any(array(
	select seq from (
		select * from {{schema}}.outbox o
		where (o.consumer, o.seq) >= ($1::text, (select (unowned_from ->> $1::text)::bigint + $2::bigint from {{schema}}.meta)) and o.consumer <= $1::text
			and (select unowned_from ? $1::text from {{schema}}.meta)
		order by o.consumer, o.seq offset 0) o
	where o.unowned and ` + Superseded + `))`

// endRun skips the consumer's unsettled copies that are superseded. Once none is left, it sets endedRun, which lets
// copying resume and makes the report show the new run.
func (l *Log) endRun(ctx context.Context, consumer string, run int) error {
	find := func() (ids []string, err error) {
		var id string
		batch := l.begin(time.Second)
		batch.Queue(l.Schema.SQL(disownCopies), consumer, 0)
		l.queue(batch, earlierCopies, []any{consumer, 0}, []any{&id}, func() { ids = append(ids, id) })
		err = l.commit(ctx, batch)
		return ids, err
	}
	ids, err := find()
	if err != nil {
		return err
	}
	if len(ids) > 0 {
		for part := range slices.Chunk(ids, maxSkipped) {
			if err := l.session.Skip(ctx, part, "the subscriber is being rebuilt"); err != nil {
				return err
			}
		}
		l.Logger.Info().Str("consumer", consumer).Int("run", run).Int("events", len(ids)).Msg("skipped the copies of an earlier run")
		// Skip ignores a copy whose outcome has not reached its row yet. If any copy remains, the next call tries
		// again.
		if ids, err = find(); err != nil || len(ids) > 0 {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.all[consumer]; s != nil {
		s.endedRun = run
		s.unsettled.counted = false
		s.unsettled.nextCount = time.Time{}
	}
	l.reports.urgent.Store(true)
	l.wakeSync.Send()
	l.wakeBacklog.Send()
	return nil
}
