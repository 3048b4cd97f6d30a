//go:build full

package notify_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"jetmesh/admin/notify"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestFailingOnExhaustedAlertsAndOneThatDealsWithItsEventDoesNot(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	people, program, c := newReceiver(t, nil), newReceiver(t, nil), new(clock)
	n, _ := start(t, notify.Config{Mesh: meshOn(t, env.NC), DB: env.Pool, HTTP: httpClient(t), Logger: env.Log}, c.drive)
	create(t, n, notify.Rule{Source: notify.SourceSubscriptionUnhealthy, Receivers: []notify.Receiver{formatted(people, notify.FormatAlert)}})
	create(t, n, notify.Rule{Source: notify.SourceDispatchFailed, Receivers: []notify.Receiver{webhook(program)}})
	env.Relay(outbox.RelayConfig{})
	exhaust := func(consumer string, result error) (id string) {
		sub := mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
			return mesh.Permanent(errors.New("no such address"))
		})
		env.Handle(mesh.OnExhausted(sub, func(context.Context, mesh.Delivery[[]byte], error) error { return result }))
		return env.Write(meshtest.Event(consumer))[0].Row.ID
	}
	dealtWith := exhaust("mail", mesh.Handled("no longer needed"))
	env.AwaitStatus(dealtWith, outbox.StatusDispatched)
	failing := exhaust("labels", mesh.RetryAfter(time.Hour, errors.New("the mail is down")))
	contains(t, awaitAlert(t, n, c, people, "labels needs attention"), "OnExhausted fails for 1 event")
	meshtest.Await(t, "the program's notification", func() bool { return len(program.of(failing)) > 0 })
	contains(t, program.of(failing)[0].ErrorMessage, "the mail is down", "no such address")
	calm(t, env.NewMesh(), n)
	if got := program.of(dealtWith); len(got) > 0 || len(people.alerts()) != 1 {
		t.Errorf("got %+v and %+v, want nothing about mail", got, people.alerts())
	}
}
