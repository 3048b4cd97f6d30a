package published

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/tenant"
	"jetmesh/internal/text/errortext"
	"jetmesh/mesh"
)

const (
	defaultLimit = 50
	maxLimit     = 200
	// maxStatuses bounds the statuses of one page: events times subscribers. A page has at least one event.
	maxStatuses = 10_000

	unnumberedPosition = math.MaxInt64 // sort position of an event that has none yet, which lists it first
)

// A Query selects published events. All fields that are set must match.
type Query struct {
	Type           string
	AggregateType  string // valid only together with AggregateID
	AggregateID    string
	IdempotencyKey string
	TraceID        string
	// Tenant is the exact value of the header "tenant". No index has it, so a page may be short or empty, and yet have a
	// NextCursor.
	Tenant string
	// From (inclusive) and To (exclusive) compare with NumberedAt, as a subscriber's start does. For an event that is not
	// numbered yet, they compare with CreatedAt.
	From, To time.Time
}

// A Page is a part of a list.
type Page struct {
	Items      []Event
	NextCursor string // empty on the last page
	// SearchedTo is the CreatedAt of the last event that [Log.FindByPayload] has read. It is zero on the last page.
	SearchedTo time.Time `json:",omitzero"`
}

// Find returns a page of events, newest first and without payloads. limit is at most 200, and 0 means 50. A page is
// shorter if its events have many subscribers. An event that the relay numbers between two pages may appear in both.
func (l Log) Find(ctx context.Context, q Query, limit int, cursor string) (Page, error) {
	return l.FindByPayload(ctx, q, nil, limit, cursor)
}

// FindByPayload is [Log.Find] for the events that match accepts, or for all if it is nil. Its pages are bounded as those
// of [operator.Schema.FindByPayload].
func (l Log) FindByPayload(ctx context.Context, q Query, match func(*mesh.Event) bool, limit int, cursor string) (page Page, err error) {
	before := sortKey{unnumberedPosition, math.MaxInt64}
	if cursor != "" {
		if _, err := fmt.Sscanf(cursor, "%x-%x", &before.position, &before.seq); err != nil || before.String() != cursor {
			return Page{}, &mesh.FieldError{Field: "cursor", Reason: "is not a cursor that a list returned"}
		}
	}
	limit = cmp.Or(limit, defaultLimit)
	if limit < 1 || limit > maxLimit {
		return Page{}, &mesh.FieldError{Field: "limit", Reason: fmt.Sprintf("must be between 1 and %d", maxLimit)}
	}
	if q.AggregateType != "" && q.AggregateID == "" {
		return Page{}, &mesh.FieldError{Field: "aggregateType", Reason: "needs aggregateId: add it, or filter by event type"}
	}
	for _, text := range []string{q.Type, q.AggregateType, q.AggregateID, q.IdempotencyKey, q.TraceID, q.Tenant} {
		if errortext.Storable(text) != text { // Postgres would refuse such text, and no event contains it
			return Page{}, nil
		}
	}
	err = l.read(ctx, func(r reader) error {
		events, last, err := r.search(ctx, q, match, before, limit+1)
		if err != nil {
			return err
		}
		n, err := r.affordable(ctx, events[:min(len(events), limit)])
		if err != nil {
			return err
		}
		page.Items = events[:n]
		if n < len(events) {
			last = &events[n-1]
		}
		if last != nil {
			page.NextCursor = last.sortKey().String()
		}
		if last != nil && match != nil {
			page.SearchedTo = last.CreatedAt
		}
		return r.addStatuses(ctx, page.Items)
	})
	if err != nil {
		return Page{}, err
	}
	return page, nil
}

// A sortKey is an event's rank in a list. As a string it is a cursor.
type sortKey struct{ position, seq int64 }

func (k sortKey) String() string { return fmt.Sprintf("%x-%x", k.position, k.seq) }

func (e *Event) sortKey() sortKey { return sortKey{cmp.Or(e.Position, unnumberedPosition), e.seq} }

// A search for a tenant or a payload reads up to maxStep events at a time, while searchBudget lasts.
const (
	maxStep      = 1000
	searchBudget = 500 * time.Millisecond
)

// search returns at least limit events, or all that are left. If its budget runs out first, last is the last event read.
func (r reader) search(ctx context.Context, q Query, match func(*mesh.Event) bool, before sortKey, limit int) (events []Event, last *Event, err error) {
	scan := store.NewPayloadScan(match, searchBudget)
	for step := limit; ; step = min(4*step, maxStep) {
		read, err := r.find(ctx, q, before, step)
		if err != nil {
			return nil, nil, err
		}
		matches := slices.Repeat([]bool{true}, len(read))
		if match != nil {
			if matches, err = scan.Read(ctx, r.tx, store.Schema(r.Schema), "topic_event", plainEvents(read)); err != nil {
				return nil, nil, err
			}
		}
		for i, matched := range matches {
			if matched && (q.Tenant == "" || tenant.Of(read[i].Headers) == q.Tenant) {
				events = append(events, read[i])
			}
		}
		if len(events) >= limit || len(matches) == len(read) && len(read) < step {
			return events, nil, nil
		}
		last = &read[len(matches)-1]
		if scan.Spent() {
			return events, last, nil
		}
		before = last.sortKey()
	}
}

func plainEvents(events []Event) []mesh.Event {
	plain := make([]mesh.Event, len(events))
	for i := range events {
		plain[i] = events[i].Event
	}
	return plain
}

// These SQL fragments make up the statement in reader.find.
const (
	sortPositionSQL = `coalesce(position, @unnumbered::bigint)`

	whereQueryMatches = `(` + sortPositionSQL + `, seq) < (@position::bigint, @seq::bigint) and @type::text in ('', event_type)
		and @aggregateType::text in ('', aggregate_type) and @aggregate::text in ('', aggregate_id) and @trace::text in ('', trace_id)
		and coalesce(numbered_at, created_at) >= coalesce(@from::timestamptz, '-infinity')
		and coalesce(numbered_at, created_at) < coalesce(@to::timestamptz, 'infinity')`

	// selectNewestByType selects the candidates if no selective index applies. The log is indexed by type and position,
	// so it merges the newest events of each type. Only the types with the highest positions can contribute.
	selectNewestByType = `
	(select * from {{schema}}.topic_event where position is null and @position::bigint = @unnumbered::bigint and seq < @seq::bigint and ` + whereQueryMatches + `
		order by seq desc limit @limit)
	union all
	(select e.* from (
		select event_type from {{schema}}.topic t where @type::text in ('', event_type)
		order by (select max(position) from {{schema}}.topic_event e where e.event_type = t.event_type and position < @below::bigint) desc nulls last
		limit @limit
	) t, lateral (
		select * from {{schema}}.topic_event e where e.event_type = t.event_type and position < @below::bigint order by position desc limit @limit
	) e)`
)

func (r reader) find(ctx context.Context, q Query, before sortKey, limit int) (events []Event, err error) {
	below, candidates := before.position, `select * from {{schema}}.topic_event where `
	switch {
	case q.IdempotencyKey != "":
		candidates += `idempotency_key = @key`
	case q.AggregateID != "":
		candidates += `aggregate_id = @aggregate offset 0`
	case q.TraceID != "":
		candidates += `trace_id = @trace offset 0`
	default:
		candidates = selectNewestByType
		if !q.To.IsZero() && below == unnumberedPosition {
			if below, err = r.positionAt(ctx, q.Type, q.To); err != nil {
				return nil, err
			}
		}
	}
	query := `select ` + eventColumns + `, null::bytea from (` + candidates + `) e where ` + whereQueryMatches + ` order by ` + sortPositionSQL + ` desc, seq desc limit @limit`
	return store.QueryAll(ctx, r.tx, scanEvent, r.SQL(query), pgx.NamedArgs{
		"type": q.Type, "aggregateType": q.AggregateType, "aggregate": q.AggregateID, "key": q.IdempotencyKey, "trace": q.TraceID,
		"from": orNull(q.From), "to": orNull(q.To), "position": before.position, "seq": before.seq, "below": below,
		"unnumbered": int64(unnumberedPosition), "limit": limit,
	})
}

func orNull(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}

// selectPositionAtTime finds the lowest position that was numbered at or after $2, among the events of type $1, or of
// all types if it is empty. No index covers numbered_at, but it never falls as position rises.
const selectPositionAtTime = `
with recursive types as materialized (select event_type, last_position from {{schema}}.topic where $1::text in ('', event_type)),
search (low, high) as (
	select 0::bigint, coalesce(max(last_position), 0) + 1 from types
	union all
	select case when late then low else middle + 1 end, case when late then middle else high end
	from search, lateral (select (low + high) / 2 as middle) m, lateral (
		select coalesce(bool_or(numbered_at >= $2), false) as late from types t, lateral (
			select numbered_at from {{schema}}.topic_event e where e.event_type = t.event_type and position <= middle order by position desc limit 1) e
	) l
	where low < high
)
select max(low) from search`

func (r reader) positionAt(ctx context.Context, eventType string, at time.Time) (position int64, err error) {
	err = r.tx.QueryRow(ctx, r.SQL(selectPositionAtTime), eventType, at).Scan(&position)
	return position, err
}

// affordable returns how many of the first events fit in a page, given the limit maxStatuses on their subscribers'
// statuses.
func (r reader) affordable(ctx context.Context, events []Event) (int, error) {
	var types []string
	for i := range events {
		types = append(types, events[i].Type)
	}
	var subscribers map[string]int
	err := r.tx.QueryRow(ctx, r.SQL(`select json_object_agg(event_type, n) from (
		select event_type, count(*) as n from {{schema}}.topic_subscriber where event_type = any($1) group by event_type) t`), types).Scan(&subscribers)
	statuses := 0
	for i, eventType := range types {
		statuses += subscribers[eventType]
		if statuses > maxStatuses && i > 0 {
			return i, err
		}
	}
	return len(events), err
}
