package topiclog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/mesh"
)

const (
	maxSkipped   = 1000 // copies per call of Session.Skip
	runsInterval = time.Second
)

// runsLoop serves the subscribers that are being rebuilt.
func (l *Log) runsLoop(ctx context.Context) {
	for ctx.Err() == nil {
		l.failed(ctx, "rebuild", errors.Join(l.endRuns(ctx), l.noticeResumes(ctx), l.answerSurveys(ctx)))
		l.wakeRuns.wait(ctx, runsInterval)
	}
}

func (l *Log) endRuns(ctx context.Context) (err error) {
	runs := map[string]int{}
	l.mu.Lock()
	for consumer, s := range l.all {
		if s.ending() {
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

// Superseded is the condition for a row o that is a copy of an earlier run, or an edit of one, and must have no effect:
// its event is delivered in the present run, or the read model was emptied for that run by its own code. Any other such
// copy is its event's only chance. A written event may have a copy's headers, but not its id.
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

// earlierCopies lists the newest first: skipping an exhausted copy releases the held ones behind it.
const earlierCopies = `select o.id::text from (` + unsettledRows + `) o where ` + Superseded + ` order by o.seq desc`

// disownCopies keeps copies that only taps have received from being handed to a later owner. meta.unowned_from has no
// entry, and the statement reads no row, unless the consumer has such events.
const disownCopies = `
update {{schema}}.outbox set unowned = false where seq = any(array(
	select seq from (
		select * from {{schema}}.outbox o
		where (o.consumer, o.seq) >= ($1::text, (select (unowned_from ->> $1::text)::bigint + $2::bigint from {{schema}}.meta)) and o.consumer <= $1::text
			and (select unowned_from ? $1::text from {{schema}}.meta)
		order by o.consumer, o.seq offset 0) o
	where o.unowned and ` + Superseded + `))`

// endRun skips the consumer's unsettled copies that are superseded. If none is left, copying and the report may go on.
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
		// A copy remains if its outcome is on its way to the row.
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
	l.wakeSync.send()
	l.wakeBacklog.send()
	return nil
}

// noticeResumes lets a rebuild go on whose subscription a program before 0.4 has resumed, without a mark. A durable that is
// younger than the rebuild has only lost its pause.
func (l *Log) noticeResumes(ctx context.Context) error {
	var waiting []subscribers.Subscriber
	l.mu.Lock()
	for _, s := range l.backlog {
		if s.AwaitsEmptying() {
			waiting = append(waiting, s.Subscriber)
		}
	}
	l.mu.Unlock()
	for _, s := range waiting {
		owner, found, err := meshaccess.Engine(l.Mesh).Registry.Owner(ctx, s.Consumer)
		if err == nil && found && !owner.Paused && owner.Created.Before(s.Marks.PausedAt) {
			err = l.store.Mark(ctx, s.Consumer, subscribers.Marks{Resumed: s.Run})
		}
		if err != nil {
			return fmt.Errorf("look whether %s is still paused: %w", s.Consumer, err)
		}
	}
	return nil
}
