//go:build full

package topiclog_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

var topicA = mesh.Topic[int]{Type: "a", AggregateType: "order"}

// Only this notification makes the relay check the log at once. Without it, an event waits for the poll interval.
func TestEveryFormOfPublishNotifiesTheLog(t *testing.T) {
	t.Parallel()
	e, ctx := newEnv(t), t.Context()
	e.exec(e.Pool, `update mesh.meta set relay_asleep = true`)
	listener, err := pgx.ConnectConfig(ctx, e.Pool.Config().ConnConfig)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close(ctx)
	e.exec(listener, `listen mesh_outbox`)
	publish := func(ctx context.Context, tx pgx.Tx) error {
		_, err := outbox.New(nil).Publish(ctx, tx, topicA.New("O-1", 1))
		return err
	}
	for name, form := range map[string]func() error{
		"Publish":                func() error { return pgx.BeginFunc(ctx, e.Pool, func(tx pgx.Tx) error { return publish(ctx, tx) }) },
		"InTx":                   func() error { return outbox.New(e.Pool).InTx(ctx, publish) },
		"InTx on a wrapped pool": func() error { return outbox.New(struct{ outbox.Beginner }{e.Pool}).InTx(ctx, publish) },
	} {
		if err := form(); err != nil {
			t.Fatal(err)
		}
		if got, err := listener.WaitForNotification(ctx); err != nil || got.Payload != store.PublishedNotice {
			t.Errorf("%s notified %+v (%v), want the payload %q", name, got, err, store.PublishedNotice)
		}
	}
}

func TestManyPublishesStopTheNotifications(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.Relay(outbox.RelayConfig{PollInterval: 10 * time.Minute})
	await(e, true, `select relay_asleep from mesh.meta`)
	e.exec(e.Pool, `create table woken (); create function note() returns trigger language plpgsql as 'begin insert into public.woken default values; return null; end';
		create trigger note after update on mesh.meta for each row when (old.relay_asleep and not new.relay_asleep) execute function note()`)
	e.publish("a", 1, 500)
	e.exec(e.Pool, `select pg_notify('mesh_outbox', $1)`, store.PublishedNotice)
	await(e, true, `select exists (select from woken)`)
	await(e, true, `select relay_asleep from mesh.meta`)
}

// Few events are copied by the statement copyFew. It must behave like the general statement.
func TestLoneEventsAreCopiedLikeABatch(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.subscribe("c", oldest, "a", "b")
	e.subscribe("future", time.Now().Add(time.Hour), "a")
	j := e.handle("c", "a", "b")
	e.relay()
	e.awaitSynced()
	await(e, true, `select relay_asleep from mesh.meta`)
	publish := func(eventType string, n int) {
		e.publish(eventType, n, n)
		e.exec(e.Pool, `select pg_notify('mesh_outbox', $1)`, store.PublishedNotice)
		j.expect(t, span(1, n))
	}
	publish("a", 1)
	publish("b", 2)
	publish("a", 3)

	// The relay believes that c is at the head. The tables say that it lacks event 4, of its other type.
	publish("b", 4)
	e.AwaitCount("dispatched", 4)
	e.exec(e.Pool, `delete from mesh.outbox where idempotency_key = 'c:b-4'; update mesh.topic_subscriber set place = 2 where event_type = 'b'`)
	e.publish("a", 5, 5)
	await(e, "c:a-1 c:b-2 c:a-3 c:b-4 c:a-5", `select string_agg(o.idempotency_key, ' ' order by o.seq)
		from mesh.outbox o join mesh.topic_event e on e.id::text = o.headers ->> $1 and o.id = mesh.topic_copy_id(e.id, 'c', 0)`, mesh.PublishedIDHeader)

	// A written event counts as the copy.
	e.exec(e.Pool, `select mesh.write('c', 'a', 'order', 'O-1', '6', idempotency_key => 'c:a-6')`)
	e.publish("a", 6, 6)
	await(e, "6 6", `select string_agg(place::text, ' ') from mesh.topic_subscriber where event_type = 'a'`)
	await(e, "1 1 2 2 3 4", `select string_agg(ordinal::text, ' ' order by position) from mesh.topic_event`)
	await(e, 6, copiesOf, "c")
	await(e, 0, copiesOf, "future")
}

func TestFewEventsOfSeveralTypesKeepTheirOrderAndCounts(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.subscribe("both", oldest, "a", "b")
	e.subscribe("one", oldest, "b")
	both, one := e.handle("both", "a", "b"), e.handle("one", "b")
	e.relay()
	e.awaitSynced()
	e.publish("a", 1, 1)
	both.expect(t, span(1, 1))

	publishTogether := func(from int, types ...string) {
		err := pgx.BeginFunc(t.Context(), e.Pool, func(tx pgx.Tx) error {
			for i, eventType := range types {
				e.publishIn(tx, eventType, from+i, from+i)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	publishTogether(2, "b", "a", "a", "b", "a")
	both.expect(t, span(1, 6))
	publishTogether(7, "b", "unread", "b")
	one.expect(t, []int{2, 5, 7, 9})
	await(e, "1:1 2:1 3:2 4:3 5:2 6:4 7:3 8:1 9:4", `select string_agg(position || ':' || ordinal, ' ' order by seq) from mesh.topic_event`)
	await(e, "a:4:6 b:4:9 unread:1:8", `select string_agg(concat_ws(':', event_type, published, last_position), ' ' order by event_type) from mesh.topic`)
	await(e, "6 9 9", `select string_agg(place::text, ' ' order by consumer, event_type) from mesh.topic_subscriber`)
	// One transaction numbered and copied each group.
	await(e, 1, `select count(distinct created_at) from mesh.outbox where log_position between 2 and 6`)
}
