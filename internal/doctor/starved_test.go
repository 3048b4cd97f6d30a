package doctor_test

import (
	"context"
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
