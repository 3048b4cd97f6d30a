package outbox

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/inbox"
)

// Once makes a subscription whose handler has its effect in Postgres exactly once. fn's work in tx, including events
// that it writes with [Write], commits together with an inbox note that the event was handled. If the note exists, any
// further delivery succeeds without calling fn. Effects outside tx have no such guarantee.
//
// A note identifies an action by subscription, consumer, event type and idempotency key, or by the event's id if it has
// no key. So an action that was written to two outboxes has one effect. Notes belong to the subscription's name, so a
// renamed subscription starts without any; [Operator.Move] (jetmesh subs move) copies them. Notes are kept for
// [RelayConfig].InboxRetention, longer than the events.
//
// The attempt fails, and everything including the note is rolled back, if fn returns an error or panics, if the
// transaction cannot commit, or if it does not reach COMMIT within the subscription's Timeout. [mesh.Permanent] and
// [mesh.RetryAfter] work as usual. If the reply to a commit is lost, the next attempt finds the note and succeeds.
//
// If one event runs twice at the same time, the second run waits for the first, up to its own Timeout. It then succeeds
// without calling fn, or calls fn if the first run rolled back. fn must not end tx itself. The transaction has the
// database's default isolation level.
//
// db is a pool or a wrapper of one; nil is an error at start. Each running handler holds one connection. Waiting for a
// connection costs no attempt and does not count against Timeout, also while Postgres is down; a wait of more than 5 s
// is logged. On a *pgxpool.Pool, Once adds two round trips per event: BEGIN with the note, and COMMIT.
//
// Handlers that share a *pgx.Conn, *pgxpool.Conn or pgx.Tx take turns, across subscriptions, and a warning is logged.
// Nothing else may use that connection meanwhile. Once it breaks, as it does when a statement times out, every attempt
// fails.
//
// [OnceSQL] is Once for database/sql, and [FirstDelivery] serves a handler that opens its own transaction.
func Once[T any](db Beginner, consumer, eventType string, fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	return OnceIn(DefaultSchema, db, consumer, eventType, fn)
}

// OnceIn is [Once] for another schema.
func OnceIn[T any](s Schema, db Beginner, consumer, eventType string, fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	o := s.onceDB(db)
	return o.Bind(mesh.On(consumer, eventType, inbox.Handler(o, fn)))
}

// OnceTopic is [Once] with a declaration, whose codec decodes the payload. It handles the events that are written for
// the consumer with [mesh.Topic.EventFor]. Unlike [Subscribe], it registers no subscriber.
func OnceTopic[T any](db Beginner, consumer string, topic mesh.Topic[T], fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	return OnceTopicIn(DefaultSchema, db, consumer, topic, fn)
}

// OnceTopicIn is [OnceTopic] for another schema.
func OnceTopicIn[T any](s Schema, db Beginner, consumer string, topic mesh.Topic[T], fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	o := s.onceDB(db)
	return o.Bind(mesh.OnTopic(consumer, topic, inbox.Handler(o, fn)))
}

// OnceRaw is the untyped form of [Once]: fn gets the payload's bytes, whatever their content type.
// The event type may be [mesh.AnyType].
func OnceRaw(db Beginner, consumer, eventType string, fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error) mesh.Subscription {
	return DefaultSchema.OnceRaw(db, consumer, eventType, fn)
}

// OnceRaw is [OnceRaw] for this schema.
func (s Schema) OnceRaw(db Beginner, consumer, eventType string, fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error) mesh.Subscription {
	o := s.onceDB(db)
	return o.Bind(mesh.OnRaw(consumer, eventType, inbox.Handler(o, fn)))
}

// Subscribe is [Once] for a published event type: the consumer gets each event of the topic from its start on, from
// every outbox of the mesh, and fn has its effect in db exactly once. db is the subscriber's own database. It needs the
// schema for its inbox, but need not be the publisher's. See [mesh.Subscribe] for how subscribers are registered.
func Subscribe[T any](db Beginner, consumer string, topic mesh.Topic[T], from mesh.From, fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	return SubscribeIn(DefaultSchema, db, consumer, topic, from, fn)
}

// SubscribeIn is [Subscribe] for another schema.
func SubscribeIn[T any](s Schema, db Beginner, consumer string, topic mesh.Topic[T], from mesh.From, fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[T]) error) mesh.Subscription {
	return OnceTopicIn(s, db, consumer, topic, fn).Subscribed(sibling.Only, from)
}

// SubscribeRaw is the untyped form of [Subscribe]: fn gets the payload's bytes, whatever their content type.
func SubscribeRaw(db Beginner, consumer, eventType string, from mesh.From, fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error) mesh.Subscription {
	return DefaultSchema.SubscribeRaw(db, consumer, eventType, from, fn)
}

// SubscribeRaw is [SubscribeRaw] for this schema.
func (s Schema) SubscribeRaw(db Beginner, consumer, eventType string, from mesh.From, fn func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error) mesh.Subscription {
	return s.OnceRaw(db, consumer, eventType, fn).Subscribed(sibling.Only, from)
}

// RenameInbox moves a renamed subscription's inbox notes to the new name, and returns how many it moved. It is safe to
// run again.
func RenameInbox(ctx context.Context, db Beginner, from, to string) (int64, error) {
	return DefaultSchema.RenameInbox(ctx, db, from, to)
}

// RenameInbox is [RenameInbox] for this schema.
func (s Schema) RenameInbox(ctx context.Context, db Beginner, from, to string) (int64, error) {
	if err := s.Check(); err != nil {
		return 0, err
	}
	exec := db.Exec
	if pool, ok := db.(*pgxpool.Pool); ok { // a caller's transaction keeps its settings
		exec = readcommitted.DB{Pool: pool}.Exec
	}
	tag, err := exec(ctx, s.SQL(`
		update {{schema}}.inbox i set subscription = $2 where subscription = $1 and not exists (
			select from {{schema}}.inbox o where (o.subscription, o.consumer, o.event_type, o.key) = ($2, i.consumer, i.event_type, i.key))`), from, to)
	if err != nil {
		return 0, fmt.Errorf("outbox: carry the inbox of %s over to %s: %w", from, to, err)
	}
	return tag.RowsAffected(), nil
}
