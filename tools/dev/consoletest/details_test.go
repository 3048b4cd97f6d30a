//go:build full

package consoletest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

//test:slow
func TestScheduledEventsAreFoundAndChanged(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	first, second := receipt(1, 0), receipt(2, 0)
	first.NotBefore = time.Now().Add(50 * time.Hour)
	second.NotBefore = time.Now().Add(100 * time.Hour)
	first.IdempotencyKey = "remind:1"
	first.TraceID = "4bf92f3577b34da6a3ce929d0e0e4736"
	written := env.Write(first, second)
	id := written[0].Row.ID
	b := newTab(t, serve(t, env).base, desk)
	for _, what := range []string{id, first.AggregateID, first.IdempotencyKey, first.TraceID} {
		b.open("/find?id=" + what)
		b.shows(".pane", "in 2 days", id)
	}
	b.open("/events/" + id)
	b.shows("tr", "O-70002", "in 4 days")

	b.press("Reschedule…")
	b.sees("Due (UTC)")
	eval[bool](b, `(due.value = '2199-01-02T03:04:05', due.dispatchEvent(new Event('input')))`)
	b.confirm("Reschedule")
	b.sees("2199-01-02 03:04:05 UTC")
	b.press("Cancel event…")
	b.await("the dialog to take the focus", func() bool { return eval[bool](b, `document.activeElement.id === 'act-why'`) })
	b.keys("the cart was paid")
	b.confirm("Delete event")
	b.sees("This event is not scheduled")

	env.Relay(outbox.RelayConfig{})
	b.press("receipt.requested")
	b.press("Send now…")
	b.confirm("Send now")
	b.sees("No scheduled events")
	if row, _ := env.Row(written[1].Row.ID); row.AggregateID != second.AggregateID {
		t.Errorf("the outbox has %+v", row)
	}
}

func TestErasedEventPromisesNoOwner(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	m, _ := env.Handle(mesh.Tap("archive", mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })))
	id := env.Write(receipt(1, 0))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusDispatched)
	if _, err := (admin.Eraser{DB: env.Pool, Mesh: m, By: "ann", SkipUnfinished: true}).Erase(t.Context(), "order", "O-70001"); err != nil {
		t.Fatal(err)
	}
	b := newTab(t, serve(t, env).base, desk)
	b.open("/events/" + id)
	b.sees("No owner has handled this event, and none will, because its payload was erased.")
	b.gone("will receive it")
}

func TestSubscriptionDetailIsInSightAndComplete(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	succeed := func(context.Context, mesh.Delivery[[]byte]) error { return nil }
	release := make(chan struct{})
	defer close(release)
	hangs := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { <-release; return nil })
	hangs.Timeout = 50 * time.Millisecond
	hangs.Backoff = mesh.Backoff{Base: 1000 * time.Hour, Cap: 1000 * time.Hour}
	subs := []mesh.Subscription{hangs, mesh.Tap("zip", mesh.Handle(mesh.RawRoute("mail", "invoice.requested"), succeed))}
	for i := range 24 {
		subs = append(subs, mesh.Handle(mesh.RawRoute(fmt.Sprint("shop", i), mesh.AnyType), succeed))
	}
	m, _ := env.Handle(subs...)
	meshtest.Await(t, "all durables", func() bool { list, _ := engine.Of(m).Registry.Durables(t.Context()); return len(list) == len(subs) })
	env.Write(receipt(1, 0))

	b := newTab(t, serve(t, env).base, screen{width: 1440, height: 600})
	b.open("/subscriptions")
	b.press("zip") // the last row, below the fold
	b.sees("zip-on-mail")
	b.await("the detail's title in the window", func() bool {
		return eval[bool](b, `((r) => r.top >= 0 && r.bottom <= innerHeight)(document.querySelector('.pane h2').getBoundingClientRect())`)
	})
	b.open("/subscriptions/mail")
	b.sees("ignored the timeout and is still running")
}
