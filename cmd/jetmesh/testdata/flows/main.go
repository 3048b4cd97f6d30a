// Command flows starts a flow for each argument, and runs the flows of "order" until it is killed. A test builds it with the
// packages of release 0.3.
package main

import (
	"context"
	"log"
	"os"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/mesh"
	"jetmesh/saga/flow"
)

type order struct{ Cents int }

func main() {
	ctx := context.Background()
	pool := must(pgxpool.New(ctx, os.Getenv("JETMESH_DATABASE_URL")))
	m := must(mesh.New(must(mesh.Connect(os.Getenv("JETMESH_NATS_URL"))), mesh.Config{}))
	def := flow.Definition[order]{Name: "order", Steps: []flow.Step[order]{
		flow.Ask(flow.Request[order, flow.None]{Consumer: "bank", Type: "charge"}, func(o order) order { return o }).
			Undo(flow.Undo[order]{Consumer: "bank", Type: "refund"}),
		flow.Await[order](mesh.Topic[flow.None]{Type: "shipped", AggregateType: "order"}),
	}}
	for _, id := range os.Args[1:] {
		must(0, pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return flow.Start(ctx, tx, def, id, order{Cents: 100}) }))
	}
	m.Handle(def.Subscription(pool))
	log.Fatal(m.Run(ctx))
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}
