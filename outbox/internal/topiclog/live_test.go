package topiclog_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/internal/store"
)

var topicA = mesh.Topic[int]{Type: "a", AggregateType: "order"}

// The relay looks at the log only for this notice. Without it, an event waits for the poll interval.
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
	publish := func(tx pgx.Tx) error { return outbox.Publish(ctx, tx, topicA, "O-1", 1) }
	for name, form := range map[string]func() error{
		"Publish":                func() error { return pgx.BeginFunc(ctx, e.Pool, publish) },
		"InTx":                   func() error { return outbox.InTx(ctx, e.Pool, publish) },
		"InTx on a wrapped pool": func() error { return outbox.InTx(ctx, struct{ outbox.Beginner }{e.Pool}, publish) },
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
