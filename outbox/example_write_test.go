package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/exampletest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// With an idempotency key, a repeated request writes no second event.
func ExampleClient_Write() {
	type Order struct{ Cents int }
	printInvoice := mesh.Route[Order]{Consumer: "printer", Type: "invoice.print", AggregateType: "order"}

	db, stop := exampleOutbox() // a migrated database
	defer stop()
	box := outbox.New(db)
	for range 2 {
		err := box.InTx(context.Background(), func(ctx context.Context, tx pgx.Tx) error {
			e := printInvoice.New("O-1", Order{Cents: 1200})
			e.IdempotencyKey = mesh.Keyf("invoice:%s", "O-1")
			written, err := box.Write(ctx, tx, e)
			if err != nil {
				return err
			}
			fmt.Println("existed:", written[0].Existed)
			return nil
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
func ExampleClient_InTx() {
	type Order struct{ Cents int }
	printInvoice := mesh.Route[Order]{Consumer: "printer", Type: "invoice.print", AggregateType: "order"}

	db, stop := exampleOutbox()
	defer stop()
	ctx := context.Background()
	box := outbox.New(db)
	err := box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := box.Write(ctx, tx, printInvoice.New("O-1", Order{Cents: 1200})); err != nil {
			return err
		}
		return errors.New("out of stock")
	})
	fmt.Println(err)
	page, err := outbox.List(ctx, db, outbox.Filter{Consumer: "printer"}, 50, "")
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

	box := outbox.New(db)
	err = box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		_, err := box.Write(ctx, tx, mesh.Event{Consumer: "mail", Type: "order.placed", AggregateType: "order",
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
	if err := errors.Join(engine.Of(m).Run(ctx), <-ended); err != nil {
		log.Fatal(err)
	}
	// Output: relayed: O-1
}
