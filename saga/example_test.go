package saga_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/saga"
)

// Purchase is an aggregate: it collects what it needs of others, and the events that tell of it.
type Purchase struct {
	saga.AggregateRoot
	ID    string
	Total int
}

// NewPurchase is the constructor: what other frameworks call an entity factory.
func NewPurchase(id string, total int) *Purchase { return &Purchase{ID: id, Total: total} }

// Place asks for stock and for money.
func (p *Purchase) Place() {
	p.Require(Reserve{Item: "pen", Count: 2}, Charge{Cents: p.Total})
	p.Raise(mesh.Event{Consumer: "mail", Type: "purchase.placed", AggregateType: "purchase", AggregateID: p.ID, Payload: []byte(`{}`)})
}

// Reserve and Charge are requirements: values that JSON can keep.
type (
	Reserve struct {
		Item  string
		Count int
	}
	Charge struct{ Cents int }
)

// A participant refuses a call by returning an error. The refusal is final: the same call fails even when it could succeed.
func ExampleParticipant() {
	db, drop := exampleDatabase()
	defer drop()
	ctx := context.Background()
	warehouse := saga.Participant{DB: db}
	reserve := func(key string, count int) error {
		return warehouse.Forward(ctx, key, func(tx pgx.Tx) error {
			tag, err := tx.Exec(ctx, `update stock set count = count - $1 where count >= $1`, count)
			if err == nil && tag.RowsAffected() == 0 {
				return errors.New("out of stock")
			}
			return err
		})
	}
	const key = "0198f0c4-5b1e-7c3a-9d2e-3f4a5b6c7d8e/1" // sent by the saga
	fmt.Println(reserve(key, 11))
	must(db.Exec(ctx, `update stock set count = 100`))
	fmt.Println(reserve(key, 11))
	// Output:
	// out of stock
	// saga: the call was compensated already
}

// If the save fails, the calls that the saga made are undone.
func ExampleExecute() {
	db, drop := exampleDatabase()
	defer drop()
	charge := saga.Action[*Purchase, Charge, string]{
		Code: "charge-card",
		Forward: func(_ context.Context, _ saga.Key, _ *Purchase, c Charge) (string, error) {
			fmt.Println("charged", c.Cents)
			return "R-1", nil
		},
		Compensate: func(_ context.Context, _ saga.Key, c Charge, _ *string) error {
			fmt.Println("refunded", c.Cents)
			return nil
		},
	}
	x, err := saga.New(saga.Config{Pool: db, Service: "shop", Actions: saga.Actions{charge}})
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	go x.Run(ctx) // undoes the sagas of crashed processes

	soldOut := errors.New("sold out")
	p := NewPurchase("P-1", 1290)
	p.Require(Charge{Cents: p.Total})
	err = saga.Execute(ctx, x, saga.Work[*Purchase]{ID: p.ID, Request: []any{"ada", p.Total}, Aggregate: p,
		Save: func(context.Context, pgx.Tx, *Purchase) error { return soldOut }})
	fmt.Println(errors.Is(err, soldOut))
	// Output:
	// charged 1290
	// refunded 1290
	// true
}

// A participant that owns its transaction carries out each operation once.
func ExampleBarrier() {
	db, drop := exampleDatabase()
	defer drop()
	ctx := context.Background()
	const key = "0198f0c4-5b1e-7c3a-9d2e-3f4a5b6c7d8e/1" // sent by the saga
	for _, op := range []saga.Op{saga.Forward, saga.Forward, saga.Compensate} {
		err := pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
			now, err := saga.Barrier(ctx, tx, key, op)
			fmt.Println(op, now) // if true, make the change in tx
			return err
		})
		if err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// forward true
	// forward false
	// compensate true
}

// A dry-run tells which rules a change would break.
func ExampleDryRun() {
	verdict, err := saga.DryRun(context.Background(), func(context.Context) (saga.Work[*Purchase], error) {
		return saga.Work[*Purchase]{
			Aggregate: NewPurchase("P-3", -1), // or loaded: this one is thrown away
			Logic:     func(_ context.Context, p *Purchase) error { p.Place(); return nil },
			Rules: func(_ context.Context, p *Purchase) error {
				if p.Total < 0 {
					return &saga.RuleError{Code: "negative", Field: "total", Message: "must not be negative"}
				}
				return nil
			},
		}, nil
	})
	fmt.Println(verdict.OK(), verdict.Broken[0], err)
	fmt.Println(verdict.Requirements)
	// Output:
	// false total: must not be negative <nil>
	// [{pen 2} {-1}]
}

// exampleDatabase is a service's own, with an outbox, a stock and orders.
func exampleDatabase() (db *pgxpool.Pool, drop func()) {
	url, dropped, err := pgtest.Clone(exampleTables)
	if err != nil {
		log.Fatal(err)
	}
	if db, err = pgxpool.New(context.Background(), url); err != nil {
		log.Fatal(err)
	}
	return db, func() { db.Close(); dropped() }
}

func exampleTables(ctx context.Context, url string) error {
	if err := serviceDatabase(ctx, url); err != nil {
		return err
	}
	return runSQL(ctx, url, `create table sales (id text primary key, receipt text not null);
		create table stock (item text primary key, count int not null); insert into stock values ('pen', 10)`)
}
