package topiclog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/mesh"
)

const (
	maxSkipped   = 1000 // copies per call of Session.Skip
	runsInterval = time.Second
)

// runsLoop ends the earlier runs of subscribers that are being rebuilt.
func (l *Log) runsLoop(ctx context.Context) {
	for ctx.Err() == nil {
		l.failed(ctx, "rebuild", l.endRuns(ctx))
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

// ofAnotherRun is the condition for a row o that is a copy, but not of run $3. A written event may carry the header
// too, but only a copy's id begins like the id in it.
const ofAnotherRun = `case when o.headers ->> '` + mesh.PublishedIDHeader + `' ~ ('^' || left(o.id::text, 21) || '[0-9a-f]{2}-[0-9a-f]{12}$')
	then o.id <> {{schema}}.topic_copy_id((o.headers ->> '` + mesh.PublishedIDHeader + `')::uuid, o.consumer, $3) end`

// earlierCopies lists the newest first: skipping an exhausted copy releases the held ones behind it.
const earlierCopies = `select o.id::text from (` + unsettledCopies + `) o where ` + ofAnotherRun + ` order by o.seq desc`

// disownCopies keeps copies that only taps have received from being handed to a later owner. meta.unowned_from has no
// entry, and the statement reads no row, unless the consumer has such events.
const disownCopies = `
update {{schema}}.outbox set unowned = false where seq = any(array(
	select seq from (
		select * from {{schema}}.outbox o
		where (o.consumer, o.seq) >= ($1::text, (select (unowned_from ->> $1::text)::bigint + $2::bigint from {{schema}}.meta)) and o.consumer <= $1::text
			and (select unowned_from ? $1::text from {{schema}}.meta)
		order by o.consumer, o.seq offset 0) o
	where o.unowned and ` + ofAnotherRun + `))`

// endRun skips the consumer's unsettled copies of other runs. If none is left, copying and the report may go on.
func (l *Log) endRun(ctx context.Context, consumer string, run int) error {
	find := func() (ids []string, err error) {
		var id string
		batch := l.begin(time.Second)
		batch.Queue(l.Schema.SQL(disownCopies), consumer, 0, run)
		l.queue(batch, earlierCopies, []any{consumer, 0, run}, []any{&id}, func() { ids = append(ids, id) })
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
		s.endedRun, s.unsettled.counted, s.unsettled.nextCount = run, false, time.Time{}
	}
	l.reports.urgent.Store(true)
	l.wakeSync.send()
	l.wakeBacklog.send()
	return nil
}
