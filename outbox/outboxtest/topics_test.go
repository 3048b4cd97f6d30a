//go:build full

package outboxtest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/fataltest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
)

func TestSettleWaitsForSubscribersAndWhatTheyPublish(t *testing.T) {
	t.Parallel()
	spy := &fataltest.T{TB: t}
	env := outboxtest.New(spy, outboxtest.Config{Schema: "shop"})
	placed, billed := mesh.Topic[int]{Type: "placed", AggregateType: "order"}, mesh.Topic[int]{Type: "billed", AggregateType: "order"}
	env.Handle(outbox.Handle(outbox.New(env.Pool).WithSchema(env.Schema), placed.Subscriber("billing", mesh.FromNow), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[int]) error {
		_, err := outbox.New(nil).WithSchema(env.Schema).Publish(ctx, tx, billed.New(d.AggregateID, 2*d.Data))
		return err
	}))
	id := outboxtest.Publish(env, placed, "O-1", 21)
	env.Settle()
	env.RequireHandled(env.Copy(id, "billing"))
	bill := env.RequirePublished(1, billed.Type)[0]
	if got := outboxtest.Payload[int](env, bill); got != 42 {
		t.Errorf("got %d, want 42", got)
	}
	spy.Fails("billed (order O-1)", func() { env.RequirePublished(1, "shipped") })
	spy.Fails("mail has no copy", func() { env.Copy(bill.ID, "mail") })

	env.Handle(mesh.Handle(billed.Subscriber("mail", mesh.FromOldest), func(context.Context, mesh.Delivery[int]) error { return mesh.Permanent(errors.New("no address")) }))
	env.Settle()
	env.RequireExhausted(env.Copy(bill.ID, "mail"), "no address")

	if _, err := env.Pool.Exec(t.Context(), `select shop.publish('placed', 'order', 'O-2', '1', not_before => now() + interval '1 day')`); err != nil {
		t.Fatal(err)
	}
	env.Settle()
	env.RequirePublished(1, billed.Type)
	env.Advance(24 * time.Hour)
	env.Settle()
	env.RequireExhausted(env.Copy(env.RequirePublished(2, billed.Type)[1].ID, "mail"), "no address")
}
