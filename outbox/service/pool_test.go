//go:build full

package service_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/service"
)

func TestHandlersThatHoldEveryConnectionStopNeitherRelayNorProbes(t *testing.T) {
	t.Parallel()
	env, cfg := withRoles(t)
	pool, err := pgxpool.New(t.Context(), env.Pool.Config().ConnString()+"&pool_max_conns=4")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	slow := outbox.Handle(outbox.New(pool), mesh.RawRoute("slow", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error {
		<-t.Context().Done()
		return nil
	})
	slow.Concurrency = 8
	slow.Timeout = time.Hour
	cfg.DB = pool
	cfg.Subscriptions = append(orders(succeed), meshtest.Unordered(slow))
	s := newService(t, cfg)
	env.Run("service", s.Run)
	for range 8 {
		env.Write(meshtest.Event("slow"))
	}
	meshtest.Await(t, "the handlers to hold every connection", func() bool {
		var held int
		err := env.Pool.QueryRow(t.Context(), `select count(*) from pg_stat_activity where datname = current_database() and state = 'idle in transaction'`).Scan(&held)
		return err == nil && held >= 4
	})
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	awaitAnswer(t, s, "/readyz", 200, "ready")
	awaitAnswer(t, s, "/metrics", 200, `jetmesh_outbox_up{schema="mesh"} 1`)
	awaitAnswer(t, s, "/metrics", 200, `jetmesh_topic_unnumbered_events{`)
}

func TestPlainURLOfAPoolerWorks(t *testing.T) {
	t.Parallel()
	env, cfg := withRoles(t)
	cfg.DB = nil
	cfg.DatabaseURL = pgtest.Bouncer(t, env.Pool.Config().ConnString(), 2)
	cfg.Subscriptions = orders(succeed)
	s := newService(t, cfg)
	env.Run("service", s.Run)
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	awaitAnswer(t, s, "/readyz", 200, "ready")
}

// The streams of another process have other sizes, so the relay compares them again after the failed creation.
func TestRelayOutlastsAnUnansweredCreationOfAStream(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	m, err := mesh.New(nc, mesh.Config{Logger: env.Log})
	if err == nil {
		err = m.JetStream().DeleteStream(t.Context(), m.Names.OutcomesStream())
	}
	if err != nil {
		t.Fatal(err)
	}
	var log logtest.Log
	env.Run("service", newService(t, service.Config{
		DB: env.Pool, Relay: true, NATSURL: server.URL(), NATSOptions: natstest.LoseFirstCreations(t, nc),
		Mesh: mesh.Config{Topology: mesh.Topology{MaxDeadBytes: 33 << 20}}, Logger: zerolog.New(&log),
	}).Run)
	meshtest.Await(t, "the relay to work", func() bool { return log.Has("relay works") })
	if !strings.Contains(log.String(), "create stream") {
		t.Errorf("no creation failed: %s", &log)
	}
}
