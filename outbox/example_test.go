package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"sync/atomic"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/service"
)

// A shop publishes an event in the transaction that stores an order. The subscriber loyalty adds points exactly once.
func Example() {
	type Order struct{ Cents int }
	orderPlaced := mesh.Topic[Order]{Type: "order.placed", AggregateType: "order"}

	db, nc, stop := exampleServers() // a migrated database with a relay (jetmesh serve), a connection to NATS
	defer stop()
	ctx, done := context.WithCancel(context.Background())
	defer done()
	if _, err := db.Exec(ctx, `create table orders (id text); create table points (points int)`); err != nil {
		log.Fatal(err)
	}

	box := outbox.New(db)
	err := box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `insert into orders values ('O-1')`); err != nil {
			return err
		}
		_, err := box.Publish(ctx, tx, orderPlaced.New("O-1", Order{Cents: 1200}))
		return err
	})
	if err != nil {
		log.Fatal(err)
	}

	loyalty := outbox.Handle(box, orderPlaced.Subscriber("loyalty", mesh.FromOldest), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Order]) error {
		defer done() // Run lets this transaction commit, then returns
		_, err := tx.Exec(ctx, `insert into points values ($1)`, d.Data.Cents/100)
		return err
	})
	err = service.Run(ctx, service.Config{DB: db, NATSURL: nc.ConnectedUrl(), Subscriptions: []mesh.Subscription{loyalty}})
	if err != nil {
		log.Fatal(err)
	}

	var points int
	if err := db.QueryRow(context.Background(), `select sum(points) from points`).Scan(&points); err != nil {
		log.Fatal(err)
	}
	fmt.Println(points, "points")
	// Output: 12 points
}

// An operator lists the exhausted events, replays one and skips the other.
func ExampleOperator() {
	db, nc, stop := exampleServers()
	defer stop()
	m, err := mesh.New(nc, mesh.Config{})
	if err != nil {
		log.Fatal(err)
	}
	ctx, end := context.WithCancel(context.Background())
	var repaired atomic.Bool
	m.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if !repaired.Load() {
			return mesh.Permanent(errors.New("no template for this order"))
		}
		fmt.Println("handled:", d.AggregateID)
		return nil
	}))
	ended := make(chan error, 1)
	go func() { ended <- engine.Of(m).Run(ctx) }()
	box := outbox.New(db)
	err = box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		_, err := box.Write(ctx, tx, []mesh.Event{
			{Consumer: "mail", Type: "order.created", AggregateType: "order", AggregateID: "O-1", Payload: []byte(`{}`)},
			{Consumer: "mail", Type: "order.created", AggregateType: "order", AggregateID: "O-2", Payload: []byte(`{}`)},
		}...)
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	awaitFailed(db, 2)

	page, err := outbox.List(ctx, db, outbox.Filter{Status: outbox.StatusFailed, Consumer: "mail"}, 50, "")
	if err != nil {
		log.Fatal(err)
	}
	newest, oldest := page.Items[0], page.Items[1]
	fmt.Println("failed:", oldest.AggregateID, oldest.ErrorCode, oldest.ErrorMessage)

	repaired.Store(true)
	op := outbox.Operator{DB: db, Mesh: m}
	if _, err := op.Skip(ctx, newest.ID, outbox.Action{By: "ada", Reason: "a test order"}); err != nil {
		log.Fatal(err)
	}
	if _, err := op.Replay(ctx, oldest.ID, outbox.Action{By: "ada", Reason: "template added"}); err != nil {
		log.Fatal(err)
	}
	awaitRow(db, oldest.ID, outbox.StatusDispatched)
	row, _, err := outbox.Get(ctx, db, newest.ID)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("skipped:", row.AggregateID, row.Status)
	end()
	if err := <-ended; err != nil {
		log.Fatal(err)
	}
	// Output:
	// failed: O-1 handler_error no template for this order
	// handled: O-1
	// skipped: O-2 skipped
}
