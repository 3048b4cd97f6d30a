package outboxtest

import (
	"fmt"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Publish commits an event of a topic, as another service would, and returns its id.
func Publish[T any](e *Env, topic mesh.Topic[T], aggregateID string, data T) (id string) {
	e.tb.Helper()
	return e.commit("publish an event", e.Outbox.Publish, topic.New(aggregateID, data))
}

const selectPublished = `select id::text, event_type, aggregate_type, aggregate_id, coalesce(idempotency_key, ''), payload, content_type, headers,
	trace_id, max_retries, coalesce(occurred_at, created_at), created_at
from {{schema}}.topic_event where $1 in ('', event_type) order by position, seq`

// Published reads the published events of a type, or of all types if eventType is empty, oldest first. They have no
// consumer and no status; [Env.Copy] reads what became of one at a subscriber.
func (e *Env) Published(eventType string) []outbox.Row {
	e.tb.Helper()
	rows, _ := e.Pool.Query(e.tb.Context(), e.Schema.SQL(selectPublished), eventType) // CollectRows returns the error
	list, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (r outbox.Row, err error) {
		var headers []byte
		var maxRetries *int
		if err := row.Scan(&r.ID, &r.Type, &r.AggregateType, &r.AggregateID, &r.IdempotencyKey, &r.Payload, &r.ContentType, &headers,
			&r.TraceID, &maxRetries, &r.Time, &r.CreatedAt); err != nil {
			return r, err
		}
		store.SetMaxRetries(&r.Event, maxRetries)
		err = store.SetHeaders(&r.Event, headers)
		return r, err
	})
	e.check("read published events", err)
	return list
}

// RequirePublished fails the test unless exactly n events of the type were published, and returns them oldest first.
func (e *Env) RequirePublished(n int, eventType string) []outbox.Row {
	e.tb.Helper()
	rows := e.Published(eventType)
	if len(rows) != n {
		all := e.Published("")
		listing := fmt.Sprintf("published events: %d", len(all))
		for _, r := range all[:min(len(all), 20)] {
			listing += fmt.Sprintf("\n  %s (%s %s)", r.Type, r.AggregateType, r.AggregateID)
		}
		e.tb.Fatalf("outboxtest: %d events of type %q were published, want %d\n%s", len(rows), eventType, n, listing)
	}
	return rows
}

// Copy returns the id of a subscriber's copy of a published event, for [Env.RequireHandled], [Env.RequireExhausted] or
// [Env.Replay]. It fails the test if the subscriber has no copy.
func (e *Env) Copy(publishedID, consumer string) (id string) {
	e.tb.Helper()
	e.check("find a copy", e.Pool.QueryRow(e.tb.Context(), e.Schema.SQL(`select coalesce((select id::text from {{schema}}.outbox
		where consumer = $1 and headers ->> $2::text = $3 order by seq desc limit 1), '')`), consumer, mesh.PublishedIDHeader, publishedID).Scan(&id))
	if id == "" {
		e.tb.Fatalf("outboxtest: %s has no copy of published event %s: subscribe it with Handle, and call Settle\n%s", consumer, publishedID, e.listing())
	}
	return id
}

// subscribers reads the topics' registered subscribers from NATS.
func (e *Env) subscribers() []subscribers.Subscriber {
	all, err := subscribers.Open(e.Mesh.JetStream(), e.Mesh.Names).All(e.tb.Context())
	e.check("read the subscribers", err)
	return all
}

const selectSubscriberSynced = `select exists (select from {{schema}}.topic_subscriber
	where consumer = $1 and event_type = $2 and run >= $3 and ($5 or changed_at >= $4))`

// unsynced names a registration that the relay has not applied yet, or returns "".
func (e *Env) unsynced() string {
	for _, s := range e.subscribers() {
		for eventType, t := range s.Topics {
			var synced bool
			e.check("read the relay's subscribers", e.Pool.QueryRow(e.tb.Context(), e.Schema.SQL(selectSubscriberSynced),
				s.Consumer, eventType, s.Run, t.ChangedAt, t.ChangedAt.IsZero()).Scan(&synced))
			if !synced {
				return fmt.Sprintf("the relay does not know that %s subscribes to %s", s.Consumer, eventType)
			}
		}
	}
	return ""
}

// countUncopied counts the published events that the relay still has to process: scheduled ones that are due, those
// without a position in the log, and those not yet copied for a consumer in $2.
const countUncopied = `(select count(*) from {{schema}}.topic_scheduled where not_before <= now())
	+ (select count(*) from {{schema}}.topic_event where position is null)
	+ (select count(*) from {{schema}}.topic_subscriber s join {{schema}}.topic_event e on e.event_type = s.event_type and e.position > s.place
		where s.consumer = any($2) and not s.removed)`
