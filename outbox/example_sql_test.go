package outbox_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/stdlib"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

func ExampleOnceSQL() {
	pool, nc, stop := exampleServers() // a migrated database with a relay, and a connection to NATS
	defer stop()
	db := stdlib.OpenDBFromPool(pool) // or sql.Open
	defer db.Close()
	ctx, done := context.WithCancel(context.Background())
	defer done()

	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		log.Fatal(err)
	}
	_, err = outbox.WriteEventsSQL(ctx, tx, mesh.Event{Consumer: "ledger", Type: "order.paid", AggregateType: "order", AggregateID: "O-1",
		Payload: []byte(`{"total":12}`)})
	if err != nil {
		log.Fatal(err)
	}
	if err := tx.Commit(); err != nil {
		log.Fatal(err)
	}

	m, err := mesh.New(nc, mesh.Config{})
	if err != nil {
		log.Fatal(err)
	}
	m.Handle(outbox.OnceSQL(db, "ledger", "order.paid", func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[struct{ Total int }]) error {
		fmt.Println("booked:", d.AggregateID, d.Data.Total) // statements on tx take effect exactly once
		done()
		return nil
	}))
	if err := m.Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: booked: O-1 12
}

func ExampleFirstDelivery() {
	pool, _, stop := exampleServers()
	defer stop()
	db := stdlib.OpenDBFromPool(pool) // or sql.Open
	defer db.Close()

	// book is a handler for mesh.On or mesh.Subscribe.
	book := func(ctx context.Context, d mesh.Delivery[int]) error {
		tx, err := db.BeginTx(ctx, nil) // or a transaction of GORM, bun or ent
		if err != nil {
			return err
		}
		defer tx.Rollback()
		if first, err := outbox.FirstDelivery(ctx, tx, d); !first {
			return err
		}
		fmt.Println("booked:", d.Data)
		return tx.Commit()
	}

	d := mesh.Delivery[int]{Event: mesh.Event{ID: uuid.NewString()}, Data: 12}
	for range 2 {
		if err := book(context.Background(), d); err != nil {
			log.Fatal(err)
		}
	}
	// Output: booked: 12
}
