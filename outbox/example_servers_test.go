package outbox_test

import (
	"context"
	"log"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// exampleServers are what an example, which has no testing.TB, finds in place: an outbox, the mesh's streams, and a
// relay at work.
func exampleServers() (db *pgxpool.Pool, nc *nats.Conn, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	natsURL, stopNATS := natstest.ForExample()
	nc = must(mesh.Connect(natsURL))
	db, drop := exampleOutbox()
	m := must(mesh.New(nc, mesh.Config{}))
	check(engine.Of(m).Topology.ApplyTopology(ctx, meshtest.Topology))
	relay := must(outbox.NewRelay(db, m, outbox.RelayConfig{}))
	var running sync.WaitGroup
	running.Go(func() { check(relay.Run(ctx)) })
	return db, nc, func() {
		cancel()
		running.Wait()
		drop()
		nc.Close()
		stopNATS()
	}
}

// exampleOutbox is a migrated database without a relay.
func exampleOutbox() (db *pgxpool.Pool, stop func()) {
	url, drop, err := pgtest.Clone(meshtest.Migrate)
	check(err)
	db = must(pgxpool.New(context.Background(), url))
	return db, func() {
		db.Close()
		check(drop())
	}
}

func awaitRow(db *pgxpool.Pool, id, status string) outbox.Row {
	for deadline := time.Now().Add(meshtest.Patience); ; time.Sleep(5 * time.Millisecond) {
		row, _, err := outbox.Get(context.Background(), db, id)
		check(err)
		if row.Status == status {
			return row
		}
		if time.Now().After(deadline) {
			log.Fatalf("event %s is %s, not %s", id, row.Status, status)
		}
	}
}

func awaitFailed(db *pgxpool.Pool, n int64) {
	for deadline := time.Now().Add(meshtest.Patience); ; time.Sleep(5 * time.Millisecond) {
		_, exhausted, err := operator.DefaultSchema.Failed(context.Background(), db)
		check(err)
		if exhausted == n {
			return
		}
		if time.Now().After(deadline) {
			log.Fatalf("%d events are exhausted, not %d", exhausted, n)
		}
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
