package client_test

import (
	"context"
	"log"
	"net"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
)

// adminServer is an admin API with servers of its own, and a token for everything.
func adminServer() (url, token string, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	natsURL, stopNATS := natstest.ForExample()
	nc := must(mesh.Connect(natsURL))
	databaseURL, drop, err := pgtest.Clone(meshtest.Migrate)
	check(err)
	db := must(pgxpool.New(ctx, databaseURL))
	m := must(mesh.New(nc, mesh.Config{}))
	check(engine.Of(m).Topology.ApplyTopology(ctx, meshtest.Topology))
	a := must(admin.New(admin.Config{DB: db, Mesh: m}))
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	var running sync.WaitGroup
	running.Go(func() { check(a.Run(ctx)) })
	running.Go(func() { check(a.Serve(ctx, l)) })
	for deadline := time.Now().Add(meshtest.Patience); a.Service.CommandView.Freshness().AsOf.IsZero() || a.Service.Failures.Freshness().AsOf.IsZero(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			log.Fatal("the admin API does not get ready")
		}
	}
	_, token, err = a.Service.Tokens.Create(ctx, "example", []string{"*"}, 0)
	check(err)
	return "http://" + l.Addr().String(), token, func() {
		cancel()
		running.Wait()
		db.Close()
		nc.Close()
		stopNATS()
		check(drop())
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
