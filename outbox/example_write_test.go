package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/testkit/exampletest"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// With an idempotency key, a repeated request writes no second event.
func ExampleWrite() {
	db, stop := exampleOutbox() // a migrated database
	defer stop()
	ctx := context.Background()
	for range 2 {
		err := outbox.InTx(ctx, db, func(tx pgx.Tx) error {
			written, err := outbox.Write(ctx, tx, mesh.Event{Consumer: "mail", Type: "order.placed", AggregateType: "order",
				AggregateID: "O-1", IdempotencyKey: mesh.Keyf("order-placed:%s", "O-1"), Payload: []byte(`{"cents": 1200}`)})
			fmt.Println("existed:", written.Existed)
			return err
		})
		if err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// existed: false
	// existed: true
}

// An error rolls the transaction back, and its events with it.
func ExampleInTx() {
	db, stop := exampleOutbox()
	defer stop()
	ctx := context.Background()
	err := outbox.InTx(ctx, db, func(tx pgx.Tx) error {
		_, err := outbox.Write(ctx, tx, mesh.Event{Consumer: "mail", Type: "order.placed", AggregateType: "order",
			AggregateID: "O-1", Payload: []byte(`{}`)})
		if err != nil {
			return err
		}
		return errors.New("out of stock")
	})
	fmt.Println(err)
	page, err := outbox.List(ctx, db, outbox.Filter{Consumer: "mail"}, 50, "")
	fmt.Println(len(page.Items), "events", err)
	// Output:
	// out of stock
	// 0 events <nil>
}

// A reminder is scheduled for tomorrow, moved, and then cancelled by its key.
func ExampleClient_Cancel() {
	db, stop := exampleOutbox()
	defer stop()
	box := outbox.New(db)
	err := box.InTx(context.Background(), func(ctx context.Context, tx pgx.Tx) error {
		_, err := box.Write(ctx, tx, mesh.Event{Consumer: "mail", Type: "cart.abandoned", AggregateType: "cart",
			AggregateID: "42", IdempotencyKey: "remind:42", NotBefore: time.Now().Add(24 * time.Hour), Payload: []byte(`{}`)})
		fmt.Println(box.Reschedule(ctx, tx, "remind:42", time.Now().Add(48*time.Hour)))
		fmt.Println(box.Cancel(ctx, tx, "remind:42"))
		fmt.Println(errors.Is(box.Cancel(ctx, tx, "remind:42"), outbox.ErrNotScheduled))
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// <nil>
	// <nil>
	// true
}

// Migrate is safe to call at every start.
func ExampleMigrate() {
	url, drop, err := pgtest.Clone(meshtest.Migrate) // a service: os.Getenv("DATABASE_URL")
	if err != nil {
		log.Fatal(err)
	}
	defer drop()
	ctx := context.Background()
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close(ctx)
	fmt.Println(outbox.Migrate(ctx, conn))
	// Output: <nil>
}

// A subscriber from the oldest event gets an order that was published before it first ran.
func ExampleSubscribe() {
	type Order struct{ Cents int }
	orderPlaced := mesh.Topic[Order]{Type: "order.placed", AggregateType: "order"}

	db, nc, stop := exampleServers() // a migrated database with a relay (jetmesh serve), a connection to NATS
	defer stop()
	ctx, done := context.WithCancel(context.Background())
	defer done()
	err := outbox.InTx(ctx, db, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `create table points (order_id text, points int)`); err != nil {
			return err
		}
		return outbox.Publish(ctx, tx, orderPlaced, "O-1", Order{Cents: 1200})
	})
	if err != nil {
		log.Fatal(err)
	}

	m, err := mesh.New(nc, mesh.Config{})
	if err != nil {
		log.Fatal(err)
	}
	m.Handle(outbox.Subscribe(db, "loyalty", orderPlaced, mesh.FromOldest, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Order]) error {
		defer done() // Run lets this transaction commit, then returns
		_, err := tx.Exec(ctx, `insert into points values ($1, $2)`, d.AggregateID, d.Data.Cents/100)
		return err
	}))
	if err := m.Run(ctx); err != nil {
		log.Fatal(err)
	}
	var points int
	err = db.QueryRow(context.Background(), `select sum(points) from points`).Scan(&points)
	fmt.Println(points, err)
	// Output: 12 <nil>
}

// A relay in your own process takes the place of `jetmesh serve`. Package outbox/service runs it with one call.
func ExampleNewRelay() {
	db, drop := exampleOutbox()
	defer drop()
	m, stop := exampletest.Mesh() // on a connection to NATS as the relay's user
	defer stop()
	relay, err := outbox.NewRelay(db, m, outbox.RelayConfig{})
	if err != nil {
		log.Fatal(err)
	}
	ctx, done := context.WithCancel(context.Background())
	defer done()
	ended := make(chan error)
	go func() { ended <- relay.Run(ctx) }()

	err = outbox.InTx(ctx, db, func(tx pgx.Tx) error {
		_, err := outbox.Write(ctx, tx, mesh.Event{Consumer: "mail", Type: "order.placed", AggregateType: "order",
			AggregateID: "O-1", Payload: []byte(`{}`)})
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	m.Handle(mesh.Handle(mesh.RawRoute("mail", "order.placed"), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		fmt.Println("relayed:", d.AggregateID)
		done()
		return nil
	}))
	if err := errors.Join(m.Run(ctx), <-ended); err != nil {
		log.Fatal(err)
	}
	// Output: relayed: O-1
}
