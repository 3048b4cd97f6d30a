//go:build full

package embedded_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/embedded"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestOverviewNamesAClientOnAnotherSchema(t *testing.T) {
	t.Parallel()
	handle := func(box outbox.Client[pgx.Tx], consumer string) mesh.Subscription {
		return outbox.Handle(box, OrderPlaced.Subscriber(consumer, mesh.FromOldest), func(context.Context, pgx.Tx, mesh.Delivery[Order]) error { return nil })
	}
	for _, user := range []string{"subscriber ledger", "Recur"} {
		t.Run(user, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
			s.start("shop", embedded.Config{}).awaitActive()
			s.publish("O-1")
			box := outbox.New(s.Pool)
			sub := handle(box, "ledger")
			if user == "Recur" {
				sub = box.Recur(outbox.Recurring{Name: "daily", Cron: "@daily", Event: OrderPlaced.New("O-2", Order{})})
			}
			bikes := s.prepare("bikes", embedded.Config{Schema: "bikes", Subscriptions: append(orders(nil), sub)})
			bikes.ShortenPatience()
			bikes.start().awaitActive().awaitOverview(user+" has a client on schema mesh,", true)
			if !bikes.logged("WithSchema") {
				t.Error("the log does not name the remedy")
			}
		})
	}

	t.Run("not for an inbox alone or an own relay", func(t *testing.T) {
		t.Parallel()
		s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
		box := outbox.New(s.Pool)
		for _, schema := range []outbox.Schema{"notes", "relayed"} {
			conn, err := s.Pool.Acquire(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			err = schema.Migrate(t.Context(), conn.Conn())
			conn.Release()
			if err != nil {
				t.Fatal(err)
			}
		}
		s.publish("O-1")
		if _, err := s.Pool.Exec(t.Context(), `select relayed.publish('order.placed', 'order', 'O-2', '{"Cents":1}')`); err != nil {
			t.Fatal(err)
		}
		bikes := s.prepare("bikes", embedded.Config{Schema: "bikes", Subscriptions: []mesh.Subscription{
			handle(box.WithSchema("bikes"), "own"), handle(box.WithSchema("notes"), "noted"), handle(box.WithSchema("relayed"), "relayed"), handle(box, "wrong"),
		}})
		bikes.ShortenPatience()
		bikes.start().awaitActive().awaitOverview("subscriber relayed has a client", true)
		relay, err := outbox.NewRelay(s.Pool, connect(t, bikes.variable("JETMESH_NATS_URL")), outbox.RelayConfig{Schema: "relayed", Logger: s.Log})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Run("relay", relay.Run)()
		bikes.awaitOverview("subscriber wrong has a client", true) // the first of the list is named
	})
}
