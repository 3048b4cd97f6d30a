package outboxtest_test

import (
	"context"
	"errors"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/fataltest"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
)

var migrated atomic.Int32

func TestMain(m *testing.M) {
	count := func(context.Context, string) error { migrated.Add(1); return nil }
	os.Exit(leaktest.Run(func() int { return outboxtest.Run(m, outboxtest.SQL(`create table note (id int primary key)`), count) }))
}

type delivery = mesh.Delivery[[]byte]

func TestFailuresSayWhatTheOutboxHolds(t *testing.T) {
	t.Parallel()
	spy := &fataltest.T{TB: t}
	env := outboxtest.New(spy, outboxtest.Config{RealDelays: true})
	slow := mesh.Handle(mesh.RawRoute("mail", "sent"), func(context.Context, delivery) error { return errors.New("busy") })
	slow.Backoff = mesh.Backoff{Base: time.Hour, Cap: time.Hour}
	env.Handle(slow, mesh.Tap("audit", mesh.Handle(mesh.RawRoute("mail", "sent"), func(context.Context, delivery) error { return mesh.Permanent(errors.New("disk full")) })))
	id := env.Write(mesh.Event{Consumer: "mail", Type: "sent", MaxRetries: mesh.NoRetries})
	spy.Fails("sent for mail (test 1): pending", func() { env.RequireExhausted(id, "") })
	env.Settle()
	spy.Fails("exhausted at attempt 1 with handler_error: busy", func() { env.RequireHandled(id) })
	spy.Fails(`exhausted event with "gone"`, func() { env.RequireExhausted(id, "gone") })
	spy.Fails("0 events match {Type: snet}, want 1\nevents in the outbox: 2\n  sent for mail", func() { env.RequireEvent(outbox.Filter{Type: "snet"}) })
	env.RequireEvent(outbox.Filter{Type: "sent"})
	env.RequireEvent(outbox.Filter{Consumer: "audit-on-mail"})
	env.RequireDeadLetters(1, "audit")
	spy.Fails("disk full", func() { env.RequireDeadLetters(0, "audit") })
	spy.Fails("no subscriber is named", func() { env.RequireDeadLetters(0, "adit") })
	spy.Fails("consumer", func() { env.Write(mesh.Event{Type: "sent"}) })

	env.Handle(mesh.Handle(mesh.RawRoute("stock", "reserved"), nil))
	spy.Fails("is nil", env.Settle)

	env.Write(mesh.Event{Consumer: "mail", Type: "sent", AggregateID: "2"})
	meshtest.Await(t, "the event and its copy to fail", func() (failed bool) {
		return env.Pool.QueryRow(t.Context(), `select count(*) = 4 from mesh.outbox where status = 'failed'`).Scan(&failed) == nil && failed
	})
	env.Timeout = 100 * time.Millisecond
	spy.Fails("1 of 4 events are not settled", env.Settle)
}
