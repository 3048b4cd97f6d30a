package notify_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/admin/notify"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The drill: a handler fails, and one notification comes, not two, over HTTP, and no mail since a retry mends it, of two notifiers of which each is
// started anew in between.
//
//test:race
func TestHandlerThatFailsIsToldOfOnce(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m := meshOn(t, env.NC)
	hook, box := newReceiver(t, nil), newMailbox(t)
	cfg := notify.Config{Mesh: m, HTTP: httpClient(t), SMTP: notify.SMTP{Address: box.address, TLS: notify.TLSNone, From: "mesh@example.com"}, Logger: env.Log}
	first, stopFirst := start(t, cfg)
	_, stopSecond := start(t, cfg)
	create(t, first, notify.Rule{Source: notify.SourceDispatchFailed, Consumer: "billing", Receivers: []notify.Receiver{webhook(hook), mail("ops@example.com")}})

	var failures atomic.Int64
	failures.Store(3)
	sub := mesh.Handle(mesh.RawRoute("billing", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		if failures.Add(-1) >= 0 {
			return errors.New("no stock")
		}
		return nil
	})
	sub.Backoff = mesh.Backoff{Base: 20 * time.Millisecond, Cap: 20 * time.Millisecond}
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	event := meshtest.Event("billing")
	id := env.Write(event)[0].Row.ID
	env.AwaitStatus(id, outbox.StatusDispatched)
	meshtest.Await(t, "the notifications", func() bool { return len(hook.of(id)) > 0 })

	stopFirst()
	third, _ := start(t, cfg)
	stopSecond()
	fourth, _ := start(t, cfg)
	// The same failure after the restart, and another one.
	again := failed(id)
	again.EventType = event.Type
	record(t, m, again)
	failures.Store(1)
	other := env.Write(meshtest.Event("billing"))[0].Row.ID
	env.AwaitStatus(other, outbox.StatusDispatched)
	meshtest.Await(t, "the second event's notifications", func() bool { return len(hook.of(other)) > 0 })
	calm(t, m, third, fourth)
	for _, id := range []string{id, other} {
		if hooks, mails := hook.of(id), box.about(""); len(hooks) != 1 || len(mails) != 0 {
			t.Errorf("event %s: %d by HTTP, %d by SMTP", id, len(hooks), len(mails))
		}
	}
	got := hook.of(id)[0]
	if got.Source != notify.SourceDispatchFailed || got.Key != "outbox.dispatch-failed:billing:"+event.Type+":"+id+":handler_error" || got.Link != "/outbox" || got.ErrorMessage != "no stock" ||
		got.AggregateID == "" || got.MaxRetries == 0 || got.RetryCount == 0 || got.OutboxID == "" || got.TraceID == "" {
		t.Errorf("got %+v, want a complete notification of the handler's error for event %s", got, id)
	}
}
