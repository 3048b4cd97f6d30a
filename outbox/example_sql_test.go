package outbox_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"

	"github.com/jackc/pgx/v5/stdlib"

	"jetmesh/internal/engine"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func ExampleNewSQL() {
	pool, nc, stop := exampleServers() // a migrated database with a relay, and a connection to NATS
	defer stop()
	db := stdlib.OpenDBFromPool(pool) // or sql.Open
	defer db.Close()
	box, ledger := outbox.NewSQL(db), mesh.Topic[int]{Type: "order.paid", AggregateType: "order"}.For("ledger")
	ctx, done := context.WithCancel(context.Background())
	defer done()

	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		log.Fatal(err)
	}
	_, err = box.Write(ctx, tx, ledger.New("O-1", 12))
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
	m.Handle(outbox.Handle(box, ledger, func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[int]) error {
		fmt.Println("booked:", d.AggregateID, d.Data) // statements on tx take effect exactly once
		done()
		return nil
	}))
	if err := engine.Of(m).Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: booked: O-1 12
}

// docs/guide/stack.md has the two functions for GORM, bun and ent.
func ExampleNewORM() {
	pool, _, stop := exampleServers()
	defer stop()
	db := stdlib.OpenDBFromPool(pool) // or sql.Open
	defer db.Close()

	type session struct{ tx *sql.Tx } // a library's own type of transaction
	box := outbox.NewORM(
		func(ctx context.Context) (session, error) { tx, err := db.BeginTx(ctx, nil); return session{tx}, err },
		func(s session) outbox.SQLTx { return s.tx },
	)

	orderPaid := mesh.Topic[int]{Type: "order.paid", AggregateType: "order"}
	err := box.InTx(context.Background(), func(ctx context.Context, s session) error {
		_, err := box.Publish(ctx, s, orderPaid.New("O-1", 12))
		return err
	})
	fmt.Println(err)
	// Output: <nil>
}
