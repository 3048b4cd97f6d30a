//go:build full

package doctor_test

import (
	"context"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestProcessWhosePoolIsExhaustedIsNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()
	cfg := p.Pool.Config()
	cfg.MaxConns = 1
	cfg.MinConns = 0
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	leaked, err := pool.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer leaked.Release()
	p.Mesh.Instance = "shop-7"
	p.Handle(outbox.Handle(outbox.New(pool), mesh.RawRoute("orders", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
	p.Write(meshtest.Event("orders"))
	const check = "subscription.pool orders"
	_, by := examineUntil(t, p.cfg, "the exhausted pool", func(by map[string]doctor.Finding) bool { return by[check].Level != "" })
	expect(t, by, check, doctor.Warning, "process shop-7")
	leaked.Release()
	examineUntil(t, p.cfg, "the free connection", func(by map[string]doctor.Finding) bool { return by[check].Level == "" })
}

// Behind a connection pooler, the handlers can take the connections that the relay needs for its lease.
func TestStarvedRelayIsNotCalledKilled(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	stopRelay := p.serve()
	p.Mesh.Instance = "shop-7-ab12"
	running := make(chan struct{})
	p.Handle(outbox.Handle(outbox.New(p.Pool), mesh.RawRoute("orders", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error {
		close(running)
		<-t.Context().Done()
		return nil
	}))
	p.Write(meshtest.Event("orders"))
	<-running
	stopRelay()
	const starved = "shop-7-cd34 is probably starved"
	p.exec(`update mesh.meta set lease_holder = 'shop-7-cd34', lease_epoch = lease_epoch + 1, lease_until = now()`)
	_, by := examineUntil(t, p.cfg, "the starved relay", func(by map[string]doctor.Finding) bool { return by["relay.lease"].Facts["starved"] == true })
	expect(t, by, "relay.lease", doctor.Error, starved)

	beside := meshtest.On(t, p.Pool, p.NC)
	beside.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	meshtest.Await(t, "doubt about whose handlers are running", func() bool {
		p.exec(`update mesh.meta set lease_until = now()`)
		_, by = examine(t, p.cfg)
		return strings.Contains(by["relay.lease"].Advice, "if its process still runs")
	})
	expect(t, by, "relay.lease", doctor.Error, "was killed")

	p.exec(`update mesh.meta set lease_holder = 'shop-8-cd34', lease_until = now()`)
	_, by = examine(t, p.cfg)
	expect(t, by, "relay.lease", doctor.Error, "was killed")
}

func TestProcessThatCannotReachItsPostgresIsNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()
	cfg := p.Pool.Config()
	// A folder without a socket.
	cfg.MinConns = 0
	cfg.ConnConfig.Fallbacks = nil
	cfg.ConnConfig.Host = t.TempDir()
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	p.Handle(outbox.Handle(outbox.New(pool), mesh.RawRoute("orders", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
	p.Write(meshtest.Event("orders"))
	const check = "subscription.pool orders"
	_, by := examineUntil(t, p.cfg, "the outage", func(by map[string]doctor.Finding) bool { return by[check].Level != "" })
	if remedy := by[check].Advice; !strings.Contains(remedy, "Postgres back") || !strings.Contains(by[check].Found, cfg.ConnConfig.Host) {
		t.Errorf("the remedy is %q, want the outage and its error", remedy)
	}
}
