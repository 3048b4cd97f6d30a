package topiclog

import (
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/outbox/store"
)

const (
	maxPurged = 1000 // events per transaction
	// maxPurgeStep is how long a step keeps purging after it has read the registrations, which may change meanwhile.
	maxPurgeStep = 250 * time.Millisecond
)

// A purger deletes events that are past their retention and that every subscriber has a copy of. It runs in the sync
// loop.
type purger struct {
	*Log
	next  time.Time
	types []string // event types that the current pass has yet to purge
	// limit is the number of events for one transaction. It falls after a failure, because returning their payloads to
	// many copies may take too long, and rises with each success.
	limit int
}

// step syncs the registrations, and then purges for about maxPurgeStep. It reports whether the pass has more to do.
func (p *purger) step(ctx context.Context) (more bool, err error) {
	if s := p.Metrics.status.Load(); len(p.types) == 0 && s != nil && len(s.expired) > 0 && time.Now().After(p.next) {
		p.types = s.expired
		p.next = time.Now().Add(store.PurgeInterval(p.Retention, p.Tuning.LogPurgeInterval))
	}
	if len(p.types) == 0 {
		return false, nil
	}
	defer func() {
		if !more {
			p.types = nil
		}
		if p.Tasks != nil {
			p.Tasks.Note("purge the log", err)
		}
	}()
	// Subscribers may not have registered yet in a new bucket, so do not purge during NewBucketGrace. Check the
	// bucket's age after the sync: if it is old enough now, the sync cannot have read a newly created bucket.
	if err := p.sync(ctx); err != nil {
		return false, err
	}
	if len(p.registrations.corrupt) > 0 { // an unreadable registration may need any event, so keep all
		return false, nil
	}
	bucket, err := p.Mesh.JetStream().Stream(ctx, kv.Stream(p.Mesh.Names.FloorsBucket()))
	if err != nil {
		return false, fmt.Errorf("look up bucket %s: %w", p.Mesh.Names.FloorsBucket(), err)
	}
	if info := bucket.CachedInfo(); info.TimeStamp.Sub(info.Created) < p.Tuning.NewBucketGrace {
		return false, nil
	}
	for synced := time.Now(); len(p.types) > 0 && time.Since(synced) < maxPurgeStep; {
		if p.awaitsReset(p.types[0]) {
			p.types = p.types[1:]
			continue
		}
		began := time.Now()
		purged, err := p.purge(ctx, p.types[0])
		if err != nil {
			return false, err
		}
		if purged < p.limit {
			p.types = p.types[1:]
		}
		p.limit = min(p.limit+p.limit/8+1, maxPurged)
		if err := store.Throttle(ctx, time.Since(began)); err != nil {
			return false, err
		}
	}
	return len(p.types) > 0, nil
}

func (l *Log) noteReset(asked subscribers.Subscriber) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.all[asked.Consumer]; s != nil {
		s.reset = asked.Reset
	}
}

// awaitsReset reports whether a subscriber of the type is about to need its history again.
func (l *Log) awaitsReset(eventType string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.byType[eventType], func(s *subscriber) bool { return s.reset.IsOpen(l.Mesh.Now()) })
}

// purgeType deletes up to $3 of the oldest events of type $2. It needs no advisory lock. Only the sync loop moves a
// place back, and the purge runs in that loop. A former relay's last purge may still be running, but it deletes only
// events that no subscriber needed when it began.
var purgeType = `
with gone as (
	delete from {{schema}}.topic_event where id = any(array(
		select id from (
			select id, numbered_at from {{schema}}.topic_event where event_type = $2 and position <= (
				select coalesce(min(coalesce(withheld_after, place)), 9223372036854775807) from {{schema}}.topic_subscriber where event_type = $2 and not removed)
			order by position limit $3::int) e
		where numbered_at < (select ` + meshTime("now()", 4) + ` - ` + purgedAfter(5) + `
			from {{schema}}.topic t, lateral (select ` + retentionOf + ` offset 0) r (kept) where t.event_type = $2)))
	returning ordinal, numbered_at
)
select count(*), set_config('jetmesh.purged', json_build_object('ordinal', max(ordinal), 'at', max(numbered_at))::text, true) from gone`

// notePurged is a statement of its own, so that numbering does not wait for the type's row while a trigger returns the
// purged payloads to their copies.
const notePurged = `
update {{schema}}.topic set purged = gone.ordinal, purged_until = gone.at
from json_to_record(current_setting('jetmesh.purged')::json) gone (ordinal bigint, at timestamptz)
where event_type = $1 and gone.ordinal is not null`

func (p *purger) purge(ctx context.Context, eventType string) (purged int, err error) {
	batch := p.begin(time.Second)
	// Commit asynchronously, because the purge locks the type's row in table topic, and numbering waits for that lock.
	// If a crash loses the commit, a later pass repeats the purge.
	batch.Queue(`select set_config('synchronous_commit', 'off', true)`)
	args := append([]any{p.Retention.Seconds(), eventType, p.limit, p.session.ClockOffset().Seconds()}, p.purgedAfterArgs()...)
	p.queue(batch, purgeType, args, []any{&purged, nil}, nil)
	batch.Queue(p.Schema.SQL(notePurged), eventType)
	if err := p.commit(ctx, batch); err != nil {
		p.limit = max(p.limit/8, 1)
		return 0, fmt.Errorf("purge events of type %s: %w", eventType, err)
	}
	p.Metrics.purged.Add(int64(purged))
	return purged, nil
}
