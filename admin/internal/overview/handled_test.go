//go:build full

package overview

import (
	"context"
	"errors"
	"testing"
	"time"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestHandledCountsPastARetryingEvent(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	handle := func(_ context.Context, d mesh.Delivery[[]byte]) error {
		switch id := d.Event.AggregateID; {
		case id == "permanent":
			return mesh.Permanent(errors.New("no"))
		case id == "stuck":
			return mesh.RetryAfter(time.Hour, errors.New("no"))
		case id == "flaky" && d.Attempt < 4:
			return mesh.RetryAfter(time.Millisecond, errors.New("no"))
		}
		return nil
	}
	ordered := mesh.Handle(mesh.RawRoute("ledger", mesh.AnyType), handle)
	ordered.Ordered = true
	m, _ := env.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), handle), ordered)
	view := mesh.NewView(m)
	env.Run("view", view.Run)
	list := func() []mesh.SubscriptionState {
		subs, err := m.Subscriptions(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return subs
	}
	meshtest.Await(t, "both durables, and the view", func() bool {
		durables, _ := m.Durables(t.Context())
		return len(durables) == 2 && !view.Freshness().Stale
	})
	var meter handledMeter
	meter.read(m, view, 10, list()[:1]) // the other one is new in the next minute
	for _, consumer := range []string{"mail", "ledger"} {
		for _, id := range []string{"stuck", "permanent", "flaky", "a", "b", "c"} {
			e := meshtest.Event(consumer)
			e.AggregateID = id
			env.Write(e)
		}
	}
	env.AwaitCount(outbox.StatusDispatched, 8)
	env.AwaitCount(outbox.StatusFailed, 4)
	meshtest.Await(t, "4 handled events of each subscription", func() bool {
		again := meter
		handled := again.read(m, view, 11, list())
		return handled["mail"] == 4 && handled["ledger"] == 4
	})
}
