package doctor_test

import (
	"context"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/doctor"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestProcessWhosePoolIsExhaustedIsNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()
	cfg := p.Pool.Config()
	cfg.MaxConns, cfg.MinConns = 1, 0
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
	p.Handle(outbox.OnceRaw(pool, "orders", mesh.AnyType, func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
	p.Write(meshtest.Event("orders"))
	const check = "subscription.pool orders"
	_, by := examineUntil(t, p.cfg, "the exhausted pool", func(by map[string]doctor.Finding) bool { return by[check].Level != "" })
	expect(t, by, check, doctor.Warning, "process shop-7")
	leaked.Release()
	examineUntil(t, p.cfg, "the free connection", func(by map[string]doctor.Finding) bool { return by[check].Level == "" })
}

func TestProcessThatCannotReachItsPostgresIsNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()
	cfg := p.Pool.Config()
	cfg.MinConns, cfg.ConnConfig.Fallbacks, cfg.ConnConfig.Host = 0, nil, t.TempDir() // a folder without a socket
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	p.Handle(outbox.OnceRaw(pool, "orders", mesh.AnyType, func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
	p.Write(meshtest.Event("orders"))
	const check = "subscription.pool orders"
	_, by := examineUntil(t, p.cfg, "the outage", func(by map[string]doctor.Finding) bool { return by[check].Level != "" })
	if remedy := by[check].Advice; !strings.Contains(remedy, "Postgres back") || !strings.Contains(remedy, cfg.ConnConfig.Host) {
		t.Errorf("the remedy is %q, want the outage and its error", remedy)
	}
}
