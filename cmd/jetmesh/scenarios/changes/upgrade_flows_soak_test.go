//go:build soak

package changes

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

// The flows of 0.3 lack most fields of today's progress. One of them ends, and one times out.
func TestSoakUpgradeFinishesTheFlowsOf03(t *testing.T) {
	earlier, this := buildEarlier(t, "0.3", "flows"), buildThis(t)
	nats, nc := natstest.Start(t)
	pool, d := pgtest.Pool(t, nil), &deployment{t: t}
	urls := []string{"JETMESH_DATABASE_URL=" + pool.Config().ConnString(), "JETMESH_NATS_URL=" + nats.URL()}
	exec := func(sql string) {
		t.Helper()
		if _, err := pool.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	await := func(want, query string) {
		t.Helper()
		meshtest.Await(t, query+" to be "+want, func() bool {
			var got string
			if err := pool.QueryRow(t.Context(), `select coalesce((`+query+`)::text, '')`).Scan(&got); err != nil {
				t.Fatal(err)
			}
			return got == want
		})
	}
	d.run(earlier, urls, exitOK, "", "migrate", "up")
	d.run(earlier, urls, exitOK, "", "topology", "apply", "--total-bytes", "268435456")
	handler := d.start(earlier, "flows", urls, "shipped", "timed-out")
	await("2", `select count(*) from mesh.flow`)
	d.kill(handler)
	d.run(this, urls, exitOK, "Tables: upgraded", "setup")

	type order struct{ Cents int }
	env, box := meshtest.WithPool(t, pool), outbox.New(pool)
	env.NC = nc
	charge, refund := flow.Request[order, flow.None]{Consumer: "bank", Type: "charge"}, flow.Undo[order]{Consumer: "bank", Type: "refund"}
	shipped := mesh.Topic[flow.None]{Type: "shipped", AggregateType: "order"}
	orders := flow.New(box, flow.Definition[order]{Name: "order", Steps: []flow.Step[order]{
		flow.Ask(charge, func(o order) order { return o }).Undo(refund), flow.Await[order](shipped),
	}})
	env.Relay(outbox.RelayConfig{})
	env.Handle(orders.Subscription(),
		flow.Handle(box, charge, func(context.Context, pgx.Tx, mesh.Delivery[order]) (flow.None, error) { return flow.None{}, nil }),
		flow.HandleUndo(box, refund, func(context.Context, pgx.Tx, mesh.Delivery[order]) error { return nil }))
	await("2", `select count(*) from mesh.flow where progress::jsonb #>> '{steps,-1,status}' = 'waiting'`)
	exec(`update mesh.scheduled set not_before = now() where id = (select timer_id from mesh.flow where aggregate_id = 'timed-out')`)
	exec(`select mesh.publish('shipped', 'order', 'shipped', '{}')`)
	await("shipped done, timed-out undone", `select string_agg(aggregate_id || ' ' || state, ', ' order by aggregate_id) from mesh.flow`)
	await("timed-out", `select string_agg(aggregate_id, ' ') from mesh.outbox where event_type = 'refund'`)
}
