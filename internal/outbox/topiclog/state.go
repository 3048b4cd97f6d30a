package topiclog

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"jetmesh/internal/engine/subscribers"
)

// A subscriber holds a consumer's rows of table topic_subscriber, and the loops' state for that consumer. Log.mu guards
// its fields.
type subscriber struct {
	subscribers.Subscriber
	places   map[string]int64     // by event type: the subscriber's place; removed types have no entry
	withheld map[string]time.Time // see [subscribers.Progress]; never modified after a load

	endedRun int                // the latest run for which all superseded copies are known to be settled
	survey   subscribers.Survey // the latest request to count the events that a rebuild would lose
	reset    subscribers.Reset  // the latest request to empty the read model
	loss     subscribers.Loss   // the answer to survey
	request  subscribers.CopyRequest

	unsettled   unsettled
	servedAt    time.Time // when the backlog loop last tried to copy for the subscriber
	stoppedAt   time.Time // since when the subscriber has lagged without progress; zero otherwise
	failures    int       // failed copy steps in a row
	batch       int       // reduced batch size while recovering from a failure; otherwise 0
	nextAttempt time.Time // earliest time to retry after a failure
}

// mayHaveSupersededCopies reports whether copies of an earlier run may still be unsettled.
func (s *subscriber) mayHaveSupersededCopies() bool { return s.endedRun < s.Run }

// HasTopics reports whether a consumer subscribes to a type.
func (l *Log) HasTopics(consumer string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.all[consumer]
	return s != nil && len(s.places) > 0
}

// lags reports whether the log has events beyond one of the subscriber's places.
func (l *Log) lags(s *subscriber) bool {
	for eventType, place := range s.places {
		if place < l.heads[eventType] {
			return true
		}
	}
	return false
}

// mayCopy reports whether the subscriber can take a whole batch now.
func (l *Log) mayCopy(s *subscriber) bool {
	return l.fitsBatch(s) && !s.mayHaveSupersededCopies() && !s.AwaitsEmptying()
}

// toBacklog hands a subscriber to the backlog loop. No live step may be running, except the caller's.
func (l *Log) toBacklog(s *subscriber) {
	if l.backlog[s.Consumer] == nil {
		l.backlog[s.Consumer] = s
		l.wakeBacklog.Send()
	}
}

// restoreTopics rebuilds the rows of table topic that are missing or behind the events in the log, for example after
// that table was truncated. It visits one index entry per type.
const restoreTopics = `
with recursive newest as (
	(select event_type, ordinal, position, numbered_at from {{schema}}.topic_event where position is not null
		order by event_type desc, position desc limit 1)
	union all
	select e.* from newest n, lateral (
		select event_type, ordinal, position, numbered_at from {{schema}}.topic_event
		where position is not null and event_type < n.event_type order by event_type desc, position desc limit 1) e
)
insert into {{schema}}.topic (event_type, published, last_position, last_at)
select * from newest n where position > coalesce((select last_position from {{schema}}.topic t where t.event_type = n.event_type), 0)
on conflict (event_type) do update set published = excluded.published, last_position = excluded.last_position, last_at = excluded.last_at`

const (
	selectHeads       = `select event_type, last_position, coalesce(last_at, 'epoch') from {{schema}}.topic`
	selectSubscribers = `select consumer, event_type, start_at, removed, changed_at, run, place, marks, withheld_until from {{schema}}.topic_subscriber`
)

// ensureLoaded reloads the state from the tables, unless the state in memory is believed to be current.
func (l *Log) ensureLoaded(ctx context.Context) error {
	if l.loaded.Load() {
		return nil
	}
	return l.load(ctx, nil, nil)
}

// load stores changed registrations, if any, and replaces the state with the tables' contents.
func (l *Log) load(ctx context.Context, changes []change, marked map[string]subscribers.Marks) error {
	l.steps.Lock()
	defer l.steps.Unlock()
	batch := l.begin(time.Second, liveLock, backlogLock)
	if !l.loaded.Swap(false) {
		batch.Queue(l.Schema.SQL(restoreTopics))
	}
	if len(changes) > 0 {
		batch.Queue(l.Schema.SQL(storeChanges), toJSON(changes), l.registrations.synced.Load())
		batch.Queue(l.Schema.SQL(withholdHistories), toJSON(changes))
	}
	if len(marked) > 0 {
		batch.Queue(l.Schema.SQL(storeMarks), toJSON(marked))
	}
	var (
		heads, all                 = map[string]int64{}, map[string]*subscriber{}
		head, position             int64
		headTime, at               time.Time
		consumer, eventType        string
		start, changedAt, withheld *time.Time
		removed                    bool
		run                        int
		marks                      []byte
	)
	l.queue(batch, selectHeads, nil, []any{&eventType, &position, &at}, func() {
		heads[eventType] = position
		head = max(head, position)
		if at.After(headTime) {
			headTime = at
		}
	})
	l.queue(batch, selectSubscribers, nil, []any{&consumer, &eventType, &start, &removed, &changedAt, &run, &position, &marks, &withheld}, func() {
		s := all[consumer]
		if s == nil {
			s = &subscriber{Subscriber: subscribers.Subscriber{Consumer: consumer}, places: map[string]int64{}, withheld: map[string]time.Time{}}
			all[consumer] = s
		}
		s.Set(eventType, subscribers.Topic{Start: orZero(start), Removed: removed, ChangedAt: orZero(changedAt)})
		if m := (subscribers.Marks{}); marks != nil && json.Unmarshal(marks, &m) == nil {
			s.Marks.Merge(m)
		}
		// Raise the head to the highest place. An event numbered at or below a subscriber's place would never be
		// copied.
		s.Run = max(s.Run, run)
		head = max(head, position)
		if !removed {
			s.places[eventType] = position
		}
		if withheld != nil {
			s.withheld[eventType] = withheld.UTC()
		}
	})
	if err := l.commit(ctx, batch); err != nil {
		return fmt.Errorf("load subscribers: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.heads = heads
	l.head = head
	l.headTime = headTime
	l.setSubscribers(all)
	if head > 0 || len(all) > 0 {
		l.topicsInUse.Store(true)
	}
	l.loaded.Store(true)
	return nil
}

// setSubscribers replaces the subscribers with newly loaded ones. A subscriber that was already known keeps its
// in-memory state, such as its counts and failures.
func (l *Log) setSubscribers(all map[string]*subscriber) {
	l.byType = map[string][]*subscriber{}
	l.fanOut = 0
	l.backlog = map[string]*subscriber{}
	for consumer, s := range all {
		if known := l.all[consumer]; known != nil {
			known.Subscriber = s.Subscriber
			known.places = s.places
			known.withheld = s.withheld
			s = known
			all[consumer] = known
		}
		for eventType := range s.places {
			l.byType[eventType] = append(l.byType[eventType], s)
			l.fanOut = max(l.fanOut, len(l.byType[eventType]))
		}
		if s.mayHaveSupersededCopies() {
			l.wakeRuns.Send()
		}
		if l.lags(s) || !l.mayCopy(s) {
			l.toBacklog(s)
		}
	}
	l.all = all
}

func orZero(t *time.Time) time.Time {
	if t == nil {
		return time.Time{}
	}
	return *t
}
