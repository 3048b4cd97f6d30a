//go:build full

package cli

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSkipOfPublishedEventsWarnsAndIsListedLast(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	failure := mesh.RetryAfter(time.Hour, errors.New("no answer"))
	topic := mesh.Topic[struct{}]{Type: "order.placed", AggregateType: "order"}
	o.Handle(mesh.Handle(topic.Subscriber("mail", mesh.FromOldest), func(context.Context, mesh.Delivery[struct{}]) error { return failure }),
		mesh.Handle(mesh.RawRoute("stock", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return failure }))
	o.publishOrder(topic.Type)
	o.publishOrder(topic.Type)
	o.Write(meshtest.Event("stock"))
	o.AwaitCount(outbox.StatusFailed, 3)
	for line, warns := range map[string]bool{"skip --subscriber mail": true, "skip --subscriber stock": false, "replay --subscriber mail": false} {
		if shown := onScreen(t, "events "+line+" --dry-run"); strings.Contains(shown, "A skip does not withdraw published events") != warns {
			t.Errorf("events %s: want a warning: %t", line, warns)
		}
	}
	o.expect(exitOK, "2 skipped", "A skip does not withdraw", "events skip --subscriber mail --yes")
	if shown := awaitScreen(t, "events summary --errors", "mail", "stock"); strings.Index(shown, "mail") < strings.Index(shown, "stock") {
		t.Error("skipped events come before one that is retrying")
	}
}

func TestSkipByIDWarnsOnceOfPublishedEvents(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	topic := mesh.Topic[struct{}]{Type: "order.placed", AggregateType: "order"}
	o.Handle(mesh.Handle(topic.Subscriber("mail", mesh.FromOldest), func(context.Context, mesh.Delivery[struct{}]) error { return mesh.Permanent(errors.New("no")) }))
	o.publishOrder(topic.Type)
	o.publishOrder(topic.Type)
	o.AwaitCount(outbox.StatusFailed, 2)
	var copies string
	if err := o.Pool.QueryRow(t.Context(), `select string_agg(id::text, ' ') from mesh.outbox`).Scan(&copies); err != nil {
		t.Fatal(err)
	}
	for ids, want := range map[string]int{copies: 1, o.Write(meshtest.Event("stock"))[0].Row.ID: 0} {
		if shown := onScreen(t, "events skip "+ids); strings.Count(shown, "A skip does not withdraw published events") != want {
			t.Errorf("want %d warnings, got %q", want, shown)
		}
	}
}
