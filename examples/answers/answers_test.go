package answers

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/above/testkit/leaktest"
	"jetmesh/internal/above/testkit/meshtest"
	"jetmesh/internal/above/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestMain(m *testing.M) {
	os.Exit(leaktest.Run(func() int { return pgtest.Run(m) }))
}

func TestEachServiceHasItsEventAndShippingWaitsForThePayment(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	exec := func(sql string) {
		t.Helper()
		if _, err := env.Pool.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	exec(`create table payments (order_id text); create table parcels (order_id text); create table points (order_id text, points int)`)
	env.Relay(outbox.RelayConfig{})
	env.Handle(Ship(outbox.New(env.Pool)), Reward(outbox.New(env.Pool)))
	meshtest.Await(t, "both subscribers", func() bool {
		var n int
		return env.Pool.QueryRow(t.Context(), `select count(*) from mesh.topic_subscriber`).Scan(&n) == nil && n == 2
	})
	for range 2 { // a client that got no answer does it again
		if err := outbox.InTx(t.Context(), env.Pool, func(tx pgx.Tx) error { return Placed(t.Context(), outbox.New(env.Pool), tx, "O-1", Order{Cents: 490}) }); err != nil {
			t.Fatal(err)
		}
	}
	env.AwaitCount(outbox.StatusDispatched, 1)
	env.AwaitCount(outbox.StatusFailed, 1)
	exec(`insert into payments values ('O-1')`)
	env.AwaitCount(outbox.StatusDispatched, 2)
	var parcels, retries int
	err := env.Pool.QueryRow(t.Context(), `select (select count(*) from parcels), (select sum(retry_count) from mesh.outbox)`).Scan(&parcels, &retries)
	if err != nil || parcels != 1 || retries != 0 {
		t.Errorf("%d parcels, %d retries, %v", parcels, retries, err)
	}
}

func TestBothFormsOfAnOrderAreBooked(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var mu sync.Mutex
	var booked []string
	env.Relay(outbox.RelayConfig{})
	env.Handle(Book(func(_ context.Context, id string, o Order) error {
		mu.Lock()
		defer mu.Unlock()
		booked = append(booked, fmt.Sprint(id, " ", o.Cents))
		return nil
	})...)
	env.Write(
		mesh.Event{Consumer: "booking", Type: "order.placed", AggregateType: "order", AggregateID: "O-1", Payload: []byte(`{"Euros": 4}`)},
		mesh.Event{Consumer: "booking", Type: "order.placed.v2", AggregateType: "order", AggregateID: "O-2", Payload: []byte(`{"Cents": 490}`)})
	env.AwaitCount(outbox.StatusDispatched, 2)
	slices.Sort(booked)
	if got, want := fmt.Sprint(booked), "[O-1 400 O-2 490]"; got != want {
		t.Errorf("booked %s, want %s", got, want)
	}
}

// The steps of docs/reference/examples.md: nothing is handled by both services, and nothing by none.
func TestAConsumerMovesToAServiceWithAnotherDatabase(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	next := pgtest.Pool(t, meshtest.Migrate)
	const table = `create table mails (id uuid)`
	for _, exec := range []error{second(env.Pool.Exec(t.Context(), table)), second(next.Exec(t.Context(), table))} {
		if exec != nil {
			t.Fatal(exec)
		}
	}
	mail := func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[struct{}]) error {
		return second(tx.Exec(ctx, `insert into mails values ($1)`, d.ID))
	}
	event := mesh.Event{Consumer: "mail", Type: "mail.requested", AggregateType: "order", AggregateID: "O-1", Payload: []byte(`{}`)}
	before, stop := env.Handle(outbox.Once(env.Pool, "mail", "mail.requested", mail))
	env.Write(event, event)
	env.AwaitCount(outbox.StatusDispatched, 2)
	if _, err := before.PauseSubscription(t.Context(), "mail", time.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	env.Write(event)
	meshtest.Await(t, "the old service to have nothing in hand", func() bool {
		s, err := before.Subscription(t.Context(), "mail")
		return err == nil && s.Durable.AckPending == 0
	})
	stop()
	after, _ := env.Handle(outbox.Once(next, "mail", "mail.requested", mail))
	if _, err := after.ResumeSubscription(t.Context(), "mail"); err != nil {
		t.Fatal(err)
	}
	env.AwaitCount(outbox.StatusDispatched, 3)
	var old, moved int
	if err := env.Pool.QueryRow(t.Context(), `select count(*) from mails`).Scan(&old); err != nil {
		t.Fatal(err)
	}
	if err := next.QueryRow(t.Context(), `select count(*) from mails`).Scan(&moved); err != nil {
		t.Fatal(err)
	}
	if old != 2 || moved != 1 {
		t.Errorf("%d mails by the old service and %d by the new one, want 2 and 1", old, moved)
	}
}

func second[T any](_ T, err error) error { return err }
