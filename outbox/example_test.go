package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"sync/atomic"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// An event is written in the transaction of what it tells of, and its row knows what became of it.
func Example() {
	db, nc, stop := exampleServers() // a migrated database with a relay (jetmesh serve), a connection to NATS
	defer stop()
	m, err := mesh.New(nc, mesh.Config{})
	if err != nil {
		log.Fatal(err)
	}
	ctx, done := context.WithCancel(context.Background())
	var written outbox.Written
	err = outbox.InTx(ctx, db, func(tx pgx.Tx) (err error) {
		// … what the service does, with tx, and
		written, err = outbox.Write(ctx, tx, mesh.Event{Consumer: "mail", Type: "order.created", AggregateType: "order", AggregateID: "O-1",
			IdempotencyKey: "order-created-O-1", Payload: []byte(`{"total":12}`)})
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("status:", written.Row.Status)
	m.Handle(mesh.On("mail", "order.created", func(_ context.Context, d mesh.Delivery[struct{ Total int }]) error {
		fmt.Println("handled:", d.AggregateID, d.Data.Total)
		done()
		return nil
	}))
	if err := m.Run(ctx); err != nil {
		log.Fatal(err)
	}
	row := awaitRow(db, written.Row.ID, outbox.StatusDispatched) // until the outcome is back
	fmt.Println("status:", row.Status, "after attempt", row.Attempt)
	// Output:
	// status: pending
	// handled: O-1 12
	// status: dispatched after attempt 1
}

// What has failed for good is found by its status, and tried once more, or skipped, by an operator.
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
	go func() { ended <- m.Run(ctx) }()
	err = outbox.InTx(ctx, db, func(tx pgx.Tx) error {
		_, err := outbox.New(db).Write(ctx, tx, []mesh.Event{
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
