//go:build full

package service_test

import (
	"context"
	"errors"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/service"
)

// It is not parallel, because other tests' connections would stay up.
func TestServiceWarnsOnceOfEachOutage(t *testing.T) {
	place := natsd.Config{Port: freeport.Take(), StoreDir: t.TempDir()}
	server, pg := natstest.Run(t, place), meshtest.NewPostgres(t)
	nc, err := mesh.Connect(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	var log logtest.Log
	cfg := service.Config{DB: pg.Pool, NATSURL: server.URL(), Relay: true, Commands: true, Logger: zerolog.New(&log)}
	natsconn.LogOutages(nc, cfg.Logger) // the test's own connection may be the first to meet the outage
	env := meshtest.On(t, pg.Pool, nc)
	sub := outbox.Handle(outbox.New(pg.Pool), mesh.RawRoute("mail", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil })
	sub.Concurrency = 2
	cfg.Subscriptions = []mesh.Subscription{sub}
	env.Run("service", func(ctx context.Context) error { return service.Run(ctx, cfg) })
	handleOne := func() { env.AwaitStatus(env.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusDispatched) }
	handleOne()

	server.Stop()
	meshtest.Await(t, "the outage of NATS", func() bool { return log.Has(`"warn"`, "NATS is away") })
	natstest.Run(t, place)
	meshtest.Await(t, "the relay's next session", func() bool { return strings.Count(log.String(), "relay works") >= 2 })
	handleOne()
	if err := pg.Stop(); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "several tries", func() bool { return strings.Count(log.String(), "connect to Postgres") >= 3 })
	if err := pg.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the good news", func() bool { return log.Has(`"info"`, "NATS is back") && log.Has(`"info"`, "Postgres is back") })
	pg.Pool.Reset()
	handleOne()
	if warnings := regexp.MustCompile(`.*"level":"(warn|error)".*`).FindAllString(log.String(), -1); len(warnings) != 2 || !log.Has(`"warn"`, "Postgres is away") {
		t.Errorf("want one warning for each server, got:\n%s", strings.Join(warnings, "\n"))
	}
}

// The first handler that gets a connection ends the outage, while the others still pause before their next try.
func TestWaitDuringAnOutageIsNotBlamedOnThePool(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		backAt := time.Now().Add(15 * time.Second)
		cfg := env.Pool.Config()
		cfg.MaxConns = 9
		dial := cfg.ConnConfig.DialFunc
		cfg.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			if time.Now().Before(backAt) {
				return nil, errors.New("connection refused")
			}
			return dial(ctx, network, address)
		}
		pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(pool.Close)
		sub := outbox.Handle(outbox.New(pool), mesh.RawRoute("mail", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil })
		sub.Concurrency = 8
		env.Relay(outbox.RelayConfig{})
		for range sub.Concurrency {
			env.Write(meshtest.Event("mail"))
		}
		time.Sleep(time.Second)
		var log logtest.Log
		env.Log = zerolog.New(&log).Level(zerolog.InfoLevel)
		env.Handle(sub)
		time.Sleep(20 * time.Second)
		env.AwaitCount(outbox.StatusDispatched, 8)
		if strings.Count(log.String(), `"warn"`) != 1 || !log.Has("Postgres is away") || !log.Has("Postgres is back") {
			t.Errorf("want only the outage and its end, got:\n%s", &log)
		}
	})
}
