//go:build full

package cli

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/recovery"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestRecoverListsAClashUntilItIsDecided(t *testing.T) {
	shop := newRestoreDrill(t)
	shop.Relay(outbox.RelayConfig{})
	billing := shop.newDatabase()
	billing.Handle(outbox.Handle(outbox.New(billing.Pool), mesh.RawRoute("billing", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
	run := func(statements string) { must(shop.Pool.Exec(t.Context(), statements))(t) }
	place := func(order, payload string) {
		run(`select mesh.write('billing', 'order.placed', 'order', '` + order + `', '` + payload + `', idempotency_key => 'order-placed:` + order + `')`)
	}
	place("1", "10")
	shop.AwaitCount(outbox.StatusDispatched, 1)
	run(`create table backup as table mesh.meta`)
	place("2", "20")
	shop.AwaitCount(outbox.StatusDispatched, 2)
	meshtest.Await(t, "the relay to renew its lease", func() (renewed bool) {
		err := shop.Pool.QueryRow(t.Context(), `select m.lease_until > b.lease_until + interval '4s' from mesh.meta m, backup b`).Scan(&renewed)
		return err == nil && renewed
	})
	run(`delete from mesh.outbox where aggregate_id = '2'; delete from mesh.meta; insert into mesh.meta table backup`)
	shop.Pool.Reset()
	shop.await("has lost", "overview")

	place("2", "21")
	shop.AwaitCount(outbox.StatusFailed, 1)
	on := shop.on(shop.Env)
	shop.expect(6, "key order-placed:2", "clashes of keys wait for your decision", "recover --yes"+on)
	clashes := must(recovery.FindClashes(t.Context(), operator.Operator{DB: shop.Pool, Mesh: shop.NewMesh()}))(t)
	shop.expect(exitOK, "", "", "events replay "+clashes[0].EventID)
	shop.AwaitCount(outbox.StatusDispatched, 2)
	shop.expect(6, "This database has lost events", "not everything can be repaired", "recover"+on) // order 2 stays lost
}
