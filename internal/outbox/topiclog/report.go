package topiclog

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// reports is the state that the sync loop keeps between two reports.
type reports struct {
	stored       *subscribers.Report // the latest stored report, with At unset so that it can be compared
	statusReadAt time.Time
	urgent       atomic.Bool // report without waiting for ReportInterval
	changed      atomic.Bool // table topic may have changed since statusReadAt
	typesVersion int64       // the latest [Findings].TypesVersion; only the probe uses it
	steady       bool        // the latest status was read while no subscriber could lag
}

// A logStatus is the state of the log at one moment. The report, the metrics and the purge use it.
type logStatus struct {
	report  subscribers.Report
	waits   map[string]time.Duration // by consumer: the age of its oldest event without a copy
	expired []string                 // types whose oldest event is past its retention
	unusual []string                 // types for which [Log.outlastsCopies] differs from the default
}

// report stores the outbox's report if it has changed, or if NATS has lost it.
func (l *Log) report(ctx context.Context) (err error) {
	r := &l.reports
	listed := l.registrations.listed
	missing := !slices.Contains(listed, l.Source)
	unused := len(listed) == 0 && !l.topicsInUse.Load()
	prompt := r.urgent.Swap(false) || r.stored == nil || r.stored.Index != l.registrations.index
	if !prompt && (!missing || unused) && time.Since(r.statusReadAt) < l.reportInterval() {
		return nil
	}
	r.statusReadAt = time.Now()
	r.changed.Store(false)
	r.steady = !l.hasBacklog()
	defer func() { r.steady = r.steady && err == nil }()
	s, err := l.readStatus(ctx)
	if err == nil {
		l.Metrics.status.Store(s)
	} else {
		l.Metrics.status.Store(nil)
		if !missing || s.report.Name == "" {
			return err
		}
	}
	// A mesh that does not use topics needs no report.
	if unused && len(s.report.Types) == 0 {
		r.stored = &s.report
		return err
	}
	// If reading the status failed and NATS has no report, store the empty one. It tells operators that the outbox
	// exists and has not applied any registration.
	if !missing && r.stored != nil && reflect.DeepEqual(*r.stored, s.report) {
		return nil
	}
	report := s.report.Fit(l.maxReportBytes(), l.subscribed())
	report.At = l.Mesh.Now()
	if failure := l.store.PutReport(ctx, report); failure != nil {
		return errors.Join(err, failure)
	}
	r.stored = &s.report
	for _, former := range l.FormerSources {
		if former != l.Source && slices.Contains(listed, former) {
			err = errors.Join(err, l.store.ForgetReport(ctx, former))
		}
	}
	return err
}

// reportInterval returns the time between two readings of the status. While nothing changes, only the purge needs one,
// to learn which events have expired.
func (l *Log) reportInterval() time.Duration {
	if !l.reports.steady || l.reports.changed.Load() || l.hasBacklog() {
		return l.Tuning.ReportInterval
	}
	return max(l.Tuning.ReportInterval, store.PurgeInterval(l.Retention, l.Tuning.LogPurgeInterval))
}

func (l *Log) hasBacklog() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.backlog) > 0
}

// maxReportBytes leaves room for the envelope and the headers of the report's message.
func (l *Log) maxReportBytes() int {
	const limit, room = 1 << 20, 2 << 10 // the default max_payload of NATS, which a reader's server may have
	return int(max(min(l.Mesh.JetStream().Conn().MaxPayload(), limit), 2*room)) - room
}

// subscribed returns a function that reports whether an event type had a subscriber when subscribed was called.
func (l *Log) subscribed() func(eventType string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	byType := l.byType // safe without the lock: load replaces the map and never modifies it
	return func(eventType string) bool { return len(byType[eventType]) > 0 }
}

// retentionOf is the SQL expression for the retention of the event type in row t of table topic. $1 is the default in
// seconds. The result is at least the longest retention that a subscriber has declared since an operator set the
// type's; see [subscribers.Keep]. That includes one that was unsubscribed since. It is null if the type's events are
// kept forever.
const retentionOf = `case when not t.keep_forever then greatest(` + latestRetention + `, (
	select max((k.value ->> 'for')::bigint) / 1000000000 * interval '1 s'
	from {{schema}}.topic_subscriber s, jsonb_each(s.marks -> 'keep') k
	where s.event_type = t.event_type and starts_with(k.key, s.event_type || ' ')
		and (not s.removed or s.changed_at is distinct from (t.declared_since ->> (s.consumer || ' removed'))::timestamptz)
		and (k.value ->> 'at')::timestamptz >= coalesce((t.declared_since ->> s.consumer)::timestamptz, '-infinity'))) end`

// latestRetention counts only the latest declaration of each subscriber.
const latestRetention = `greatest(coalesce(t.retention, $1::float8 * interval '1 s'), (
	select max((s.marks #>> array['keep', s.event_type, 'for'])::bigint) / 1000000000 * interval '1 s'
	from {{schema}}.topic_subscriber s where s.event_type = t.event_type and not s.removed))`

// selectTypeStatus selects the counts, times and retention of each event type. It reads only the oldest event of each
// type. Events that were deleted by hand count as purged.
var selectTypeStatus = `
select t.event_type, t.published, coalesce(t.published - e.ordinal + 1, 0), e.numbered_at, t.last_at,
	case when coalesce(e.ordinal - 1, t.published) > t.purged then coalesce(e.numbered_at, t.last_at) else t.purged_until end,
	coalesce(extract(epoch from r.kept), 0)::float8, (e.numbered_at < ` + meshTime("now()", 2) + ` - ` + purgedAfter(3) + `) is true, coalesce(e.aggregate_type, ''),
	(r.kept > ` + latestRetention + `) is true
from {{schema}}.topic t cross join lateral (select ` + retentionOf + ` offset 0) r (kept) left join lateral (
	select ordinal, numbered_at, aggregate_type from {{schema}}.topic_event e where e.event_type = t.event_type and e.position is not null
	order by e.position limit 1) e on true`

var selectLag = `
select s.consumer, s.event_type, coalesce((select published from {{schema}}.topic t where t.event_type = s.event_type), e.ordinal) - e.ordinal + 1,
	extract(epoch from ` + meshTime("now()", 2) + ` - e.numbered_at)::float8
from unnest($1::text[]) c (name), lateral (select * from {{schema}}.topic_subscriber where consumer = c.name and not removed offset 0) s, lateral (
	select ordinal, numbered_at from {{schema}}.topic_event e where e.event_type = s.event_type and e.position > s.place
	order by e.position limit 1) e`

// readStatus reads the state of the log. After an error, the result holds at most the outbox's id and name.
func (l *Log) readStatus(ctx context.Context) (*logStatus, error) {
	s := &logStatus{report: subscribers.Report{Source: l.Source, Epoch: l.Epoch}, waits: map[string]time.Duration{}}
	if stored := l.reports.stored; stored != nil {
		s.report.Name = stored.Name
	} else if err := l.DB.QueryRow(ctx, `select current_database() || '/' || $1`, string(l.Schema)).Scan(&s.report.Name); err != nil {
		return s, fmt.Errorf("read the database's name: %w", err)
	}
	if err := l.ensureLoaded(ctx); err != nil {
		return s, err
	}
	var (
		types                       = map[string]subscribers.TypeReport{}
		progress, lagging           = l.progress()
		t                           subscribers.TypeReport
		consumer, eventType         string
		oldest, newest, purgedUntil *time.Time
		seconds                     float64
		lag                         int64
		expired                     bool
	)
	duration := func() time.Duration { return time.Duration(min(max(seconds, 0), 9e9) * float64(time.Second)) }
	batch := beginRead()
	offset := l.session.ClockOffset().Seconds()
	dest := []any{&eventType, &t.Published, &t.Kept, &oldest, &newest, &purgedUntil, &seconds, &expired, &t.AggregateType, &t.Undeclared}
	l.queue(batch, selectTypeStatus, append([]any{l.Retention.Seconds(), offset}, l.purgedAfterArgs()...), dest, func() {
		if seconds >= mesh.Forever.Seconds()-1 {
			seconds = 0
		}
		t.Oldest = orZero(oldest).UTC()
		t.Newest = orZero(newest).UTC()
		t.PurgedUntil = orZero(purgedUntil).UTC()
		t.Retention = duration()
		types[eventType] = t
		if expired {
			s.expired = append(s.expired, eventType)
		}
		if l.outlastsCopies(t.Retention) != l.outlastsCopies(l.Retention) {
			s.unusual = append(s.unusual, eventType)
		}
	})
	l.queue(batch, selectLag, []any{lagging, offset}, []any{&consumer, &eventType, &lag, &seconds}, func() {
		p := progress[consumer]
		if p.Lag == nil {
			p.Lag = map[string]int64{}
		}
		p.Lag[eventType] = lag
		s.waits[consumer] = max(s.waits[consumer], duration())
		progress[consumer] = p
	})
	if err := l.send(ctx, batch); err != nil {
		return s, fmt.Errorf("survey the log: %w", err)
	}
	s.report.Index = l.registrations.index
	s.report.DefaultRetention = l.Retention
	l.mu.Lock()
	s.report.Head = l.head
	l.mu.Unlock()
	s.report.Types = types
	s.report.Consumers = progress
	return s, nil
}

// progress returns, by consumer, the subscriber's run, the reason why its copying has stopped, and its answer to a
// survey. Subscribers with none of these are left out. lagging lists the consumers of the backlog loop, which may lag.
func (l *Log) progress() (progress map[string]subscribers.Progress, lagging []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	progress = map[string]subscribers.Progress{}
	lagging = []string{}
	for consumer, s := range l.all {
		p := subscribers.Progress{Run: s.endedRun, Loss: s.loss, Withheld: s.withheld}
		if l.backlog[consumer] != nil {
			lagging = append(lagging, consumer)
		}
		switch {
		case s.stoppedAt.IsZero() || time.Since(s.stoppedAt) < l.Tuning.ReportInterval, s.AwaitsEmptying():
		case s.unsettled.tooManyParked(&l.Tuning):
			p.Stopped = subscribers.StoppedExhausted
		case s.unsettled.failed:
			p.Stopped = subscribers.StoppedFailing
		case !l.mayCopy(s):
			p.Stopped = subscribers.StoppedUnsettled
		case s.failures > 0:
			p.Stopped = subscribers.StoppedFailing
		}
		if p.Run > 0 || p.Stopped != "" || p.Loss.Survey != "" || len(p.Withheld) > 0 {
			progress[consumer] = p
		}
	}
	return progress, lagging
}
