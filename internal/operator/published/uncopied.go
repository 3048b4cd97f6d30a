package published

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/eventstate"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// maxUncopied bounds the events that a count reads for one subscriber and type, and those without a position.
const maxUncopied = 100_000

// A Subscriber is a consumer's subscription to one type, as NATS has it.
type Subscriber struct {
	Consumer, Type string
	Start          time.Time // zero: from the oldest event
}

// Uncopied counts the copies that the relay has yet to make.
type Uncopied struct {
	ByConsumer map[string]int
	Capped     []string // the consumers that may have more; "" stands for all
}

// willMatch is the SQL condition that the copies of event e will match the query. A copy's key ends with its event's.
var willMatch = `(e.content_type <> '` + mesh.ErasedContentType + `'
	and (coalesce(cardinality(@aggregateTypes::text[]), 0) = 0 or e.aggregate_type = any(@aggregateTypes))
	and @aggregate::text in ('', e.aggregate_id) and @trace::text in ('', e.trace_id) and @tenant::text in ('', ` + tenant.OfSQL("e.headers") + `)
	and (@key::text = '' or right(@key, length(e.idempotency_key) + 1) = ':' || e.idempotency_key)
	and e.created_at >= greatest(@createdFrom::timestamptz, @writtenFrom::timestamptz, '-infinity')
	and e.created_at < least(@createdTo::timestamptz, @writtenTo::timestamptz, 'infinity'))`

// withSubscribers begins a statement with the subscribers that the query selects, once for each type.
const withSubscribers = `
with subscribers as materialized (
	select * from (
		select consumer, event_type, coalesce(start_at, '-infinity') as start_at, place from {{schema}}.topic_subscriber where not removed
		union all
		select r.*, 0 from unnest(@registered::text[], @registeredTypes::text[], @starts::timestamptz[]) r (consumer, event_type, start_at)
		where not exists (select from {{schema}}.topic_subscriber s where (s.consumer, s.event_type) = (r.consumer, r.event_type))
	) s
	where (coalesce(cardinality(@consumers::text[]), 0) = 0 or consumer = any(@consumers))
		and (coalesce(cardinality(@types::text[]), 0) = 0 or event_type = any(@types))
),`

// countUncopied selects consumers with a number of copies, and whether that is capped. The last row is for the bounds on
// all consumers together.
var countUncopied = withSubscribers + `
unnumbered as materialized (
	select event_type, count(*) as seen, count(*) filter (where ` + willMatch + `) as events
	from (select * from {{schema}}.topic_event where position is null order by seq limit @limit::int) e group by event_type
),
numbered as materialized (
	select consumer, count(*) as seen, count(*) filter (where wanted) as events from (
		select s.consumer, s.event_type, e.numbered_at >= s.start_at and ` + willMatch + ` as wanted
		from subscribers s join {{schema}}.topic t using (event_type), lateral (
			select * from {{schema}}.topic_event e where e.event_type = s.event_type and e.position > s.place order by e.position limit @limit::int) e
		where t.last_position > s.place and coalesce(t.last_at, 'infinity') >= s.start_at limit 3 * @limit::int
	) e group by consumer, event_type
)
select consumer, events, false from subscribers join unnumbered using (event_type) where start_at <= now()
union all
select consumer, events, seen >= @limit::int from numbered
union all
select '', 0, coalesce((select sum(seen) from unnumbered) >= @limit::int or (select sum(seen) from numbered) >= 3 * @limit::int, false)`

// CountUncopied counts the published events that subscribers wait for and have no copy of, so that no list of the outbox
// has them yet. It applies the query's filters to the future copies, which are pending and waiting.
// registered adds the subscribers that no relay has stored in this database yet. A user who may not read the log gets none.
func (l Log) CountUncopied(ctx context.Context, q operator.Query, registered []Subscriber) (Uncopied, error) {
	if !admitsNewCopies(q) {
		return Uncopied{}, nil
	}
	found := Uncopied{ByConsumer: map[string]int{}}
	err := l.read(ctx, func(r reader) error {
		rows, _ := r.tx.Query(ctx, r.SQL(countUncopied), argsOf(q, registered)) // ForEachRow returns the error
		var consumer string
		var events int
		var capped bool
		_, err := pgx.ForEachRow(rows, []any{&consumer, &events, &capped}, func() error {
			if events > 0 {
				found.ByConsumer[consumer] += events
			}
			if capped {
				found.Capped = append(found.Capped, consumer)
			}
			return nil
		})
		return err
	})
	if isUnreadable(err) {
		return Uncopied{}, nil
	}
	return found, err
}

// argsOf returns the arguments of withSubscribers and willMatch.
func argsOf(q operator.Query, registered []Subscriber) pgx.NamedArgs {
	var consumers, types []string
	var starts []time.Time
	for _, s := range registered {
		consumers = append(consumers, s.Consumer)
		types = append(types, s.Type)
		starts = append(starts, s.Start)
	}
	return pgx.NamedArgs{
		"registered": consumers, "registeredTypes": types, "starts": starts, "limit": maxUncopied,
		"consumers": q.Consumers, "types": q.Types, "aggregateTypes": q.AggregateTypes, "aggregate": q.AggregateID, "key": q.IdempotencyKey,
		"trace": q.TraceID, "tenant": q.Tenant,
		"createdFrom": orNull(q.CreatedFrom), "createdTo": orNull(q.CreatedTo), "writtenFrom": orNull(q.WrittenFrom), "writtenTo": orNull(q.WrittenTo),
	}
}

// A Gap is a subscriber's lack of copies for the matching events of one type.
type Gap struct {
	Consumer, Type string
	Last           int64 // the position of the last such event; 0 if none is numbered yet
	Progress       int64 // rises while the relay works towards that event
}

// Gaps are the result of [Log.FindGaps].
type Gaps struct {
	List       []Gap
	At         time.Time // by the database's clock
	RelayEpoch int64     // of the active relay's lease; 0 if no relay is active
}

// selectGaps searches each type backwards, once for all its subscribers.
var selectGaps = withSubscribers + `
latest as materialized (
	select t.event_type, e.* from (select event_type, min(place) as place from subscribers group by event_type) t, lateral (
		select position, numbered_at from {{schema}}.topic_event e where e.event_type = t.event_type and e.position > t.place and ` + willMatch + `
		order by e.position desc limit 1) e
),
unnumbered as materialized (select distinct event_type from {{schema}}.topic_event e where position is null and ` + willMatch + `)
select s.consumer, s.event_type, coalesce(l.position, 0),
	(select coalesce(sum(place), 0)::bigint from {{schema}}.topic_subscriber p where p.consumer = s.consumer and not p.removed)
		+ case when u.event_type is null then 0 else (select coalesce(max(last_position), 0) from {{schema}}.topic) end
from subscribers s
left join latest l on l.event_type = s.event_type and l.position > s.place and l.numbered_at >= s.start_at
left join unnumbered u on u.event_type = s.event_type and s.start_at <= now()
where l.position is not null or u.event_type is not null order by s.consumer, s.event_type`

// FindGaps tells how far the relay must copy before [Log.CountUncopied] finds nothing. It has no cap: if no event
// matches, it reads all that some subscriber lacks.
func (l Log) FindGaps(ctx context.Context, q operator.Query, registered []Subscriber) (gaps Gaps, err error) {
	if !admitsNewCopies(q) {
		return Gaps{}, nil
	}
	err = l.read(ctx, func(r reader) (err error) {
		const selectRelay = `select now(), case when lease_holder is not null and lease_until > now() then lease_epoch else 0 end from {{schema}}.meta`
		if err := r.tx.QueryRow(ctx, r.SQL(selectRelay)).Scan(&gaps.At, &gaps.RelayEpoch); err != nil {
			return err
		}
		gaps.List, err = store.QueryAll(ctx, r.tx, pgx.RowToStructByPos[Gap], r.SQL(selectGaps), argsOf(q, registered))
		return err
	})
	if isUnreadable(err) {
		return Gaps{}, nil
	}
	return gaps, err
}

func admitsNewCopies(q operator.Query) bool {
	admits := func(values []string, value string) bool { return len(values) == 0 || slices.Contains(values, value) }
	ofFailures := len(q.ErrorCodes)+len(q.Fingerprints)+len(q.Variants) > 0 || q.ErrorText != "" || q.Exhausted != nil || q.Planned != nil ||
		!q.FailedFrom.IsZero()
	return !ofFailures && admits(q.Statuses, outbox.StatusPending) && admits(q.States, eventstate.Waiting)
}
