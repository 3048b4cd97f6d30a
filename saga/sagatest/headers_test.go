//go:build full

package sagatest_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga/flow"
	"jetmesh/saga/sagatest"
)

func TestFlowKeepsTheHeadersOfItsStart(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	box := env.Outbox.WithContextHeaders("baggage").WithBeforeHandler(func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `select set_config('app.tenant', $1, true)`, mesh.Header(ctx, "tenant"))
		return err
	})
	env.Use(func(ctx context.Context, d mesh.Delivery[[]byte], next func(context.Context) error) error {
		if d.Consumer != "desk" {
			t.Errorf("the middleware got %s of %s", d.Type, d.Consumer)
		}
		return next(mesh.WithHeader(ctx, "passed", "yes"))
	})
	_, err := env.Pool.Exec(t.Context(), `create table seen (n serial, line text)`)
	check(err)
	note := func(ctx context.Context, tx pgx.Tx, what string) error {
		line := what + " " + mesh.Header(ctx, "baggage") + mesh.Header(ctx, "session") + " " + mesh.Header(ctx, "passed")
		_, err := tx.Exec(ctx, `insert into seen (line) values (current_setting('app.tenant') || ' ' || $1)`, line)
		return err
	}
	want := func(lines ...string) {
		t.Helper()
		rows, _ := env.Pool.Query(t.Context(), `with gone as (delete from seen returning *) select line from gone order by n`)
		got, err := pgx.CollectRows(rows, pgx.RowTo[string])
		check(err)
		for i := range got {
			got[i] = strings.Join(strings.Fields(got[i]), " ")
		}
		if !slices.Equal(got, lines) {
			t.Errorf("got %q, want %q", got, lines)
		}
	}

	open := flow.Request[int, flow.None]{Consumer: "desk", Type: "open"}
	shut := flow.Undo[int]{Consumer: "desk", Type: "shut"}
	signed := mesh.Topic[int]{Type: "signed", AggregateType: "account"}
	same := func(n int) int { return n }
	runner := flow.New(box, flow.Definition[int]{Name: "enrol", Steps: []flow.Step[int]{
		flow.Await[int](signed).Named("first"), flow.Ask(open, same).Undo(shut), flow.Await[int](signed).Named("second").Within(time.Hour),
	}})
	runner.Done = func(ctx context.Context, tx pgx.Tx, _ flow.Flow[int]) error { return note(ctx, tx, "done") }
	runner.Undone = func(ctx context.Context, tx pgx.Tx, _ flow.Flow[int]) error { return note(ctx, tx, "undone") }
	env.Handle(
		flow.Handle(box, open, func(ctx context.Context, tx pgx.Tx, _ mesh.Delivery[int]) (flow.None, error) {
			return flow.None{}, note(ctx, tx, "open")
		}),
		flow.HandleUndo(box, shut, func(ctx context.Context, tx pgx.Tx, _ mesh.Delivery[int]) error { return note(ctx, tx, "shut") }),
	)
	flows := sagatest.RunFlows(t, env, runner)
	stranger := map[string]string{"baggage": "plan=free"}
	sign := func(id string) {
		env.Headers = stranger
		outboxtest.Publish(env, signed, id, 0)
		flows.Settle()
	}
	start := func(id string) {
		ctx := mesh.WithHeader(mesh.WithHeader(mesh.WithHeader(t.Context(), "tenant", "acme"), "baggage", "plan=gold"), "session", "secret")
		check(box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error { return runner.Start(ctx, tx, id, 0) }))
		flows.Settle()
		sign(id)
	}
	const opened, wasShut, undone = "acme open plan=gold yes", "acme shut plan=gold yes", "acme undone plan=gold"

	start("done")
	sign("done")
	want(opened, "acme done plan=gold")
	if reply := env.RequireEvent(outbox.Filter{Type: flowstate.TypeReplied}); reply.Headers["tenant"] != "acme" {
		t.Errorf("the reply has the headers %v", reply.Headers)
	}

	start("cancelled")
	check(box.InTx(mesh.WithHeader(t.Context(), "baggage", "plan=free"), func(ctx context.Context, tx pgx.Tx) error {
		return runner.Cancel(ctx, tx, "cancelled", "no")
	}))
	flows.Settle()
	want(opened, wasShut, undone)

	start("operator")
	flows.Undo("operator")
	want(opened, wasShut, undone)

	start("late")
	env.Advance(2 * time.Hour)
	flows.Settle()
	want(opened, wasShut, undone)

	env.Headers = nil
	flows.Start("none", 0)
	stranger["tenant"] = "stranger" // a flow without a tenant takes any tenant's events
	sign("none")
	sign("none")
	delete(stranger, "tenant")
	want("open yes", "done")

	env.Headers = map[string]string{"tenant": "kit"}
	sagatest.Ask(t, env, open, "asked", 0).RequireReply()
	flows.Start("kit", 0)
	sign("kit")
	want("kit open yes", "kit open yes")

	env.Headers = nil
	start("erased")
	store := flowstore.Store{DB: env.Pool}
	rows, _, err := store.List(t.Context(), flowstore.Filter{AggregateID: "erased"}, 1, "")
	check(err)
	erased, err := store.Act(t.Context(), rows[0].ID, flowstore.Action{Name: flowstate.ActionErase})
	if err != nil || len(rows[0].Headers) != 2 || len(erased.Headers) != 1 || erased.Headers["tenant"] != "acme" {
		t.Errorf("an erasure left %v of %v, want only the tenant: %v", erased.Headers, rows[0].Headers, err)
	}

	err = box.InTx(mesh.WithHeader(t.Context(), "tenant", "a\nb"), func(ctx context.Context, tx pgx.Tx) error { return runner.Start(ctx, tx, "wrong", 0) })
	if !errors.As(err, new(*mesh.FieldError)) {
		t.Errorf("Start returned %v for a header that no request could carry", err)
	}
}
