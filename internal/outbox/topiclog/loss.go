package topiclog

import (
	"context"
	"fmt"
	"time"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/outbox/store"
)

// noteSurvey stores a subscriber's survey if it is new, and wakes the runs loop to answer it. A survey is an operator's
// request to count the events that a rebuild would not deliver again.
func (l *Log) noteSurvey(asked subscribers.Subscriber) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.all[asked.Consumer]; s != nil && s.survey.ID != asked.Survey.ID {
		s.survey = asked.Survey
		s.loss = subscribers.Loss{}
		l.wakeRuns.Send()
	}
}

// countLoss counts the events of consumer $1 that a rebuild starting at time $2 would not deliver again. The first
// count is of events written directly to the outbox. The second is of published events from before $2, or of types that
// the consumer no longer subscribes to. The statement reads all of the consumer's outbox rows. Its last value is
// [subscribers.Loss].PurgedWritten.
const countLoss = `
select (
	select count(*) from (select status, headers, log_position from {{schema}}.outbox where consumer >= $1::text and consumer <= $1::text order by consumer, seq offset 0) o
	where status <> 'skipped' and ` + store.IsWritten + `
), (
	select count(*) from {{schema}}.topic_subscriber s, lateral (
		select from {{schema}}.topic_event e where e.event_type = s.event_type and e.position > 0 and ` + isWanted + `
			and e.numbered_at < case when s.removed then s.changed_at else $2::timestamptz end offset 0) e
	where s.consumer = $1
), (select (purged_written ->> $1::text)::timestamptz from {{schema}}.meta)`

// CountPurgedCopies counts the events in the log whose copy for consumer $1 was made and is gone. They were numbered from
// $2 until before $3. $4, $5 and $6 are their types, aggregate type and aggregate id, or empty.
var CountPurgedCopies = `
select count(*) from {{schema}}.topic_subscriber s
join {{schema}}.topic_event e on e.event_type = s.event_type and ` + IsPassed + `
left join ` + CopyOf + ` c on true
where s.consumer = $1 and c.id is null and ` + isWanted + ` and e.numbered_at >= $2 and e.numbered_at < $3
	and (coalesce(cardinality($4::text[]), 0) = 0 or e.event_type = any($4)) and $5 in ('', e.aggregate_type) and $6 in ('', e.aggregate_id)`

func (l *Log) answerSurveys(ctx context.Context) error {
	open := map[string]subscribers.Survey{}
	l.mu.Lock()
	for consumer, s := range l.all {
		if s.survey.ID != s.loss.Survey && l.Mesh.Now().Before(s.survey.Until) {
			open[consumer] = s.survey
		}
	}
	l.mu.Unlock()
	for consumer, survey := range open {
		loss := subscribers.Loss{Survey: survey.ID}
		var purged *time.Time
		if err := l.read(ctx, countLoss, []any{consumer, survey.Start}, []any{&loss.Written, &loss.Earlier, &purged}, nil); err != nil {
			return fmt.Errorf("count what a rebuild of %s would lose: %w", consumer, err)
		}
		loss.PurgedWritten = orZero(purged).UTC()
		l.mu.Lock()
		if s := l.all[consumer]; s != nil {
			s.loss = loss
		}
		l.mu.Unlock()
		l.reports.urgent.Store(true)
		l.wakeSync.Send()
	}
	return nil
}
