package published_test

import (
	"context"
	"os"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator/published"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Watch(func() int { return pgtest.Run(m) })) }

func TestStatusesFollowTheRelay(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	handle := func(context.Context, mesh.Delivery[[]byte]) error { return nil }
	event := meshtest.Event("by_hand")
	event.IdempotencyKey = "by_hand:k"
	byHand := env.Write(event)[0].Row.ID
	event.Consumer = ""
	event.IdempotencyKey = "k"
	err := pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error {
		_, err := outbox.New(nil).Publish(t.Context(), tx, event)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	env.Handle(mesh.Handle(mesh.Topic[[]byte]{Type: event.Type, Codec: mesh.Raw}.Subscriber("by_hand", mesh.FromOldest), handle), mesh.Handle(mesh.Topic[[]byte]{Type: event.Type, Codec: mesh.Raw}.Subscriber("loyalty", mesh.FromOldest), handle))
	env.Relay(outbox.RelayConfig{})
	var e published.Event
	meshtest.Await(t, "both subscribers to have handled the event", func() bool {
		e, err = published.Log{DB: env.Pool}.GetByKey(t.Context(), "k")
		return err == nil && slices.Equal(e.Counts(), []published.Count{{State: published.Handled, Count: 2}})
	})
	copied, _ := env.Row(e.Subscribers[1].CopyID)
	if got := published.IDOf(&copied.Event); got != e.ID || e.Subscribers[0].CopyID != byHand {
		t.Errorf("got a copy of %q and %+v; want a copy of %s, and %s for by_hand", got, e.Subscribers, e.ID, byHand)
	}
}
