//go:build soak

package changes

import (
	"context"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/testkit/clitest"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/natstest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

// The relay, the admin server and the flows' handler are of release 0.3. They carry on their own flows, and change none that has
// the new steps. A new handler then finishes both.
func TestSoakFlowsBesideTheThirdRelease(t *testing.T) {
	third := buildRelease(t, "third", checkOut(t, thirdReleaseCommit, "flows"), "flows")
	nats, nc := natstest.Start(t)
	env, d := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc), &deployment{t: t}
	box := outbox.New(env.Pool)
	urls := []string{"JETMESH_DATABASE_URL=" + env.Pool.Config().ConnString(), "JETMESH_NATS_URL=" + nats.URL()}
	inTx := func(fn func(pgx.Tx) error) {
		t.Helper()
		if err := outbox.InTx(t.Context(), env.Pool, fn); err != nil {
			t.Fatal(err)
		}
	}
	value := func(query string, args ...any) (v string) {
		t.Helper()
		inTx(func(tx pgx.Tx) error {
			return tx.QueryRow(t.Context(), `select coalesce((`+query+`)::text, '')`, args...).Scan(&v)
		})
		return v
	}
	await := func(want, query string, args ...any) {
		t.Helper()
		meshtest.Await(t, query+" to be "+want, func() bool { return value(query, args...) == want })
	}

	type order struct{ Cents int }
	charge, refund := flow.Request[order, flow.None]{Consumer: "bank", Type: "charge"}, flow.Undo[order]{Consumer: "bank", Type: "refund"}
	shipped := mesh.Topic[flow.None]{Type: "shipped", AggregateType: "order"}
	orders := flow.New(box, flow.Definition[order]{Name: "order", Steps: []flow.Step[order]{
		flow.Ask(charge, func(o order) order { return o }).Undo(refund), flow.NoReturn[order](), flow.Await[order](shipped),
	}})
	env.Handle(
		flow.Handle(box, charge, func(context.Context, pgx.Tx, mesh.Delivery[order]) (flow.None, error) { return flow.None{}, nil }),
		flow.HandleUndo(box, refund, func(context.Context, pgx.Tx, mesh.Delivery[order]) error { return nil }))

	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := free.Addr().String()
	_ = free.Close()
	jetmesh := filepath.Join(third.dir, "jetmesh")
	token := execute(t, "", "sh", "-c", `"$0" token create --name test --permission '*' --nats-url "$1" 2>/dev/null`, jetmesh, nats.URL())
	server := d.start(third, "jetmesh", urls, "serve", "--roles", "relay,admin", "--listen", "127.0.0.1:0", "--admin-listen", address)
	meshtest.Await(t, "the server to be ready", func() bool { return strings.Contains(server.log.String(), "serve: ready") })

	const state = `select state || coalesce(' ' || problem, '') from mesh.flow where aggregate_id = $1`
	const awaiting = `select progress::jsonb #>> '{steps,-1,status}' from mesh.flow where aggregate_id = $1`
	_, stop := env.Handle(orders.Subscription())
	inTx(func(tx pgx.Tx) error { return orders.Start(t.Context(), tx, "new", order{100}) })
	await("waiting", awaiting, "new")
	stop()
	const stored = `select progress from mesh.flow where aggregate_id = 'new'`
	before := value(stored)

	handler := d.start(third, "flows", urls, "old", "timed-out", "kept")
	for _, id := range []string{"old", "timed-out", "kept"} {
		await("waiting", awaiting, id)
	}
	inTx(func(tx pgx.Tx) error {
		_, err := tx.Exec(t.Context(), `update mesh.scheduled set not_before = now() where id in (select timer_id from mesh.flow where aggregate_id in ('new', 'timed-out'))`)
		return err
	})
	await("undone", state, "timed-out")
	const triedAgain = `select attempt > 1 and status <> 'dispatched' from mesh.outbox where id = $1::uuid`
	await("true", triedAgain, value(`select timer_id from mesh.flow where aggregate_id = 'new'`))

	for _, e := range []mesh.Event{
		{Type: "flow.kept", AggregateID: "kept", Headers: map[string]string{"flow-event-type": "shipped"}},
		{Type: "flow.failover", AggregateID: "flow-order"},
	} {
		e.Consumer = "flow-order"
		e.AggregateType = "order"
		e.Payload = []byte(`{}`)
		await("true", triedAgain, env.Write(e)[0].Row.ID)
	}

	undo := exec.Command(jetmesh, "sagas", "undo", value(`select id from mesh.flow where aggregate_id = 'new'`), "--reason", "test")
	undo.Env = append(clitest.CleanEnv(), "JETMESH_ADMIN_URL=http://"+address, "JETMESH_TOKEN="+token)
	out, err := undo.CombinedOutput()
	meshtest.Await(t, "the server to log why it refuses", func() bool { return err == nil || strings.Contains(server.log.String(), "needs a newer release") })
	if after := value(stored); err == nil || after != before {
		t.Fatalf("sagas undo answered %s, and the flow changed from %s to %s", out, before, after)
	}

	_ = handler.cmd.Process.Kill()
	env.Handle(orders.Subscription())
	await("dead no_return", state, "new")
	await("done", state, "kept")
	for _, id := range []string{"old", "new"} {
		inTx(func(tx pgx.Tx) error {
			_, err := box.Publish(t.Context(), tx, shipped.New(id, flow.None{}))
			return err
		})
		await("done", state, id)
	}
	if got := value(`select string_agg(aggregate_id, ' ') from mesh.outbox where event_type = 'refund'`); got != "timed-out" {
		t.Errorf("got refunds for %q, want one for the flow that timed out", got)
	}
}
