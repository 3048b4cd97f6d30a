package topiclog

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/retry"
)

const (
	// The index is polled at the relay's poll interval, within these bounds.
	minSyncInterval = 100 * time.Millisecond
	maxSyncInterval = 500 * time.Millisecond

	// fullSyncInterval is the time between reads of all registrations. Comparing revisions is not enough: in a
	// recreated bucket, a different document can have a revision that this relay has already seen.
	fullSyncInterval = time.Minute
)

// registrations is the sync loop's view of the subscribers' registrations in NATS.
type registrations struct {
	index     uint64            // revision of the index at the latest sync
	revisions map[string]uint64 // by consumer: revision of its registration at the latest sync
	listed    []string          // source ids of the outboxes that the index lists
	corrupt   []string          // the consumers whose registrations cannot be read; each sync tries them again
	synced    atomic.Bool       // a sync has succeeded
	fullAt    time.Time         // when all registrations were last read
	stale     atomic.Bool       // the next sync must read all registrations

	begun, ended atomic.Uint64 // count the loop's syncs
}

// syncLoop syncs the subscribers, stores the report, and purges.
func (l *Log) syncLoop(ctx context.Context) {
	purger := purger{Log: l, limit: maxPurged}
	interval := min(max(l.PollInterval, minSyncInterval), maxSyncInterval)
	for ctx.Err() == nil {
		l.logFailure(ctx, "report", l.report(ctx))
		more, err := purger.step(ctx)
		l.logFailure(ctx, "purge", err)
		if !more {
			l.wakeSync.Wait(ctx, interval)
		}
		began := l.registrations.begun.Add(1)
		l.logFailure(ctx, "sync subscribers", l.sync(ctx))
		l.registrations.ended.Store(began)
	}
}

// AwaitSync returns once the log has read the present registrations, or after two seconds.
func (l *Log) AwaitSync(ctx context.Context) {
	r := &l.registrations
	for begun, until := r.begun.Load(), time.Now().Add(2*time.Second); r.ended.Load() <= begun && time.Now().Before(until); {
		l.wakeSync.Send()
		if retry.Sleep(ctx, 2*time.Millisecond) != nil {
			return
		}
	}
}

// sync merges the registrations that have changed in NATS into table topic_subscriber. If NATS has lost a registration
// or part of one, sync restores it from the table.
func (l *Log) sync(ctx context.Context) error {
	r := &l.registrations
	index, revision, err := l.store.Index(ctx)
	if err != nil {
		return err
	}
	r.listed = index.Outboxes
	if len(index.Consumers) > 0 {
		l.topicsInUse.Store(true)
	}
	if err := l.ensureLoaded(ctx); err != nil {
		return err
	}
	lost := revision < r.index || !slices.Contains(index.Outboxes, l.Source)
	if r.stale.Swap(false) || lost || time.Since(r.fullAt) >= fullSyncInterval {
		r.revisions = nil
		r.fullAt = time.Now()
	} else if revision == r.index && r.revisions != nil && len(r.corrupt) == 0 {
		return nil
	}

	local := l.registered()
	var consumers []string
	for consumer, revision := range index.Consumers {
		if r.revisions[consumer] != revision || slices.Contains(r.corrupt, consumer) {
			consumers = append(consumers, consumer)
		}
	}
	for consumer := range local {
		if _, listed := index.Consumers[consumer]; !listed {
			consumers = append(consumers, consumer)
		}
	}
	remote, err := l.store.Get(ctx, consumers...)
	unreadable, err := subscribers.SplitUnreadable(err)
	if err != nil {
		return err
	}
	corrupt := unreadable.Consumers()
	if len(corrupt) > 0 && !slices.Equal(corrupt, r.corrupt) {
		l.Logger.Error().Err(unreadable).Msg("a subscriber's registration is corrupt: ignoring it, and not purging the log")
	}
	r.corrupt = corrupt
	var changes []change
	var lacking []string
	marked := map[string]subscribers.Marks{}
	for _, theirs := range remote {
		if unreadable.Has(theirs.Consumer) { // the table's registration stays in force
			continue
		}
		theirs.Marks.RememberKeeps() // otherwise NATS would seem to have lost them
		ours, known := local[theirs.Consumer]
		changes = append(changes, changesOf(ours, theirs)...)
		if marks := ours.Marks; marks.Merge(theirs.Marks) || len(theirs.Topics) > len(ours.Topics) && !reflect.ValueOf(marks).IsZero() {
			marked[theirs.Consumer] = marks
		}
		if _, listed := index.Consumers[theirs.Consumer]; known && (theirs.Merge(ours) || !listed) {
			lacking = append(lacking, ours.Consumer)
		}
	}
	if err := l.findMisordered(ctx, changes); err != nil {
		return err
	}
	if len(changes)+len(marked) > 0 {
		if err := l.load(ctx, changes, marked); err != nil {
			return err
		}
	}
	for _, theirs := range remote {
		l.noteSurvey(theirs)
		l.noteReset(theirs)
		l.noteCopyRequest(theirs)
	}
	if len(changes) > 0 {
		l.Logger.Info().Int("changes", len(changes)).Str("consumer", changes[0].Consumer).Msg("subscribers changed")
	}
	if len(lacking) > 0 {
		if _, err := l.store.Update(ctx, lacking, func(s *subscribers.Subscriber) bool { return s.Merge(local[s.Consumer]) }); err != nil {
			return fmt.Errorf("write subscribers back: %w", err)
		}
		l.Logger.Warn().Int("subscribers", len(lacking)).Msg("NATS had lost subscribers: restored them from the database")
	}
	r.index = revision
	r.revisions = map[string]uint64{}
	r.synced.Store(true)
	maps.Copy(r.revisions, index.Consumers)
	return nil
}

// registered returns the registrations as loaded from the table. The caller must not modify their maps, which are
// shared. Reading them needs no lock, because load replaces the maps and never modifies them.
func (l *Log) registered() map[string]subscribers.Subscriber {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := make(map[string]subscribers.Subscriber, len(l.all))
	for consumer, s := range l.all {
		all[consumer] = s.Subscriber
	}
	return all
}

// A change is a new value for a row of table topic_subscriber.
type change struct {
	Consumer  string    `json:"consumer"`
	Type      string    `json:"event_type"`
	Start     time.Time `json:"start_at,omitzero"`
	Removed   bool      `json:"removed"`
	ChangedAt time.Time `json:"changed_at,omitzero"`
	Run       int       `json:"run"`
	Withholds bool      `json:"withholds"`

	inOrder bool // it adds a type, whose history must not follow newer events
}

// changesOf returns the rows of table topic_subscriber that change when theirs, the registration in NATS, is merged
// into ours, the registration in the table. A new run changes all of the subscriber's rows.
func changesOf(ours, theirs subscribers.Subscriber) (changes []change) {
	merged := ours
	merged.Topics = maps.Clone(ours.Topics)
	if !merged.Merge(theirs) {
		return nil
	}
	for eventType, t := range merged.Topics {
		before, known := ours.Topics[eventType]
		same := known && before.Start.Equal(t.Start) && before.ChangedAt.Equal(t.ChangedAt) && before.Removed == t.Removed
		if !same || merged.Run != ours.Run {
			adds := (!known || before.Removed) && !t.Removed && merged.Run == ours.Run
			changes = append(changes, change{
				Consumer: merged.Consumer, Type: eventType, Start: t.Start, Removed: t.Removed, ChangedAt: t.ChangedAt, Run: merged.Run, inOrder: adds && t.InOrder,
			})
		}
	}
	return changes
}

func toJSON(v any) string {
	data, _ := json.Marshal(v) // the times came from JSON or Postgres, so they encode
	return string(data)
}

// storeChanges stores the changes in $1, and sets each changed row's place to the last position before its start time.
// No index covers numbered_at, but it never decreases as position rises, so a binary search finds that position.
//
// A change that only keeps or raises the start moves no place back. It does end a withholding: with the same start the
// history is copied after all, and with a later one it is left out.
//
// $2 is false in a session's first sync. known_since then stays null, because those subscribers may have registered
// long before the relay saw them.
const storeChanges = `
insert into {{schema}}.topic_subscriber as s (consumer, event_type, start_at, removed, changed_at, run, known_since, place)
select c.*, case when $2::boolean then now() end, case when c.start_at is null then 0 else (
	with recursive search (low, high) as (
		select 0::bigint, coalesce((select last_position from {{schema}}.topic t where t.event_type = c.event_type), 0)
		union all
		select case when early then middle else low end, case when early then high else middle - 1 end
		from search, lateral (select (low + high + 1) / 2 as middle) m, lateral (select coalesce((
			select numbered_at < c.start_at from {{schema}}.topic_event e where e.event_type = c.event_type and e.position <= middle
			order by e.position desc limit 1), true) as early offset 0) e
		where low < high
	)
	select max(low) from search) end
from json_to_recordset($1::text::json) c (consumer text, event_type text, start_at timestamptz, removed boolean, changed_at timestamptz, run integer)
on conflict (consumer, event_type) do update
set start_at = excluded.start_at, removed = excluded.removed, changed_at = excluded.changed_at, run = excluded.run,
	withheld_after = null, withheld_until = null, (place, copied_after, copied_until) = (
	select case when not goes_on then excluded.place when accepts then s.withheld_after else greatest(s.place, excluded.place) end,
		case when goes_on then s.copied_after end, case when accepts then s.place when goes_on then s.copied_until end
	from (select (s.run, s.removed, excluded.removed) = (excluded.run, false, false)
			and coalesce(excluded.start_at, '-infinity') >= coalesce(s.start_at, '-infinity') as goes_on) g,
		lateral (select goes_on and s.withheld_after is not null and s.start_at is not distinct from excluded.start_at as accepts) a)`

// storeMarks stores the marks in $1, by consumer. It moves no place.
const storeMarks = `
update {{schema}}.topic_subscriber set marks = $1::text::jsonb -> consumer where consumer = any(array(select jsonb_object_keys($1::text::jsonb)))`
