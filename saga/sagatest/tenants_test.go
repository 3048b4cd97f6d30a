//go:build full

package sagatest_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga/flow"
	"jetmesh/saga/sagatest"
)

var permitPaid = mesh.Topic[int]{Type: "permit.paid", AggregateType: "permit"}

func permitFlows(t *testing.T) (*outboxtest.Env, flow.Runner[int, pgx.Tx], *sagatest.Flows[int]) {
	env := outboxtest.New(t, outboxtest.Config{})
	runner := flow.New(env.Outbox, flow.Definition[int]{Name: "permit", Steps: []flow.Step[int]{
		flow.Await[int](permitPaid).Within(time.Hour),
	}})
	return env, runner, sagatest.RunFlows(t, env, runner)
}

func TestEventOfAnotherTenantTakesNoStep(t *testing.T) {
	t.Parallel()
	env, _, flows := permitFlows(t)
	pay := func(tenant, id string) {
		env.Headers = map[string]string{"tenant": tenant}
		outboxtest.Publish(env, permitPaid, id, 0)
		flows.Settle()
	}
	for _, id := range []string{"own", "none", "unpaid"} {
		env.Headers = map[string]string{"tenant": "acme"}
		flows.Start(id, 0)
		pay("bolt", id)
		flows.RequireWaiting(id, permitPaid.Type)
	}
	pay("acme", "own")
	flows.Require("own", flow.Done)
	pay("", "none")
	flows.Require("none", flow.Done)
	env.Advance(2 * time.Hour)
	flows.Settle()
	if why := flows.RequireFlagged("unpaid"); !strings.Contains(why, "another tenant") {
		t.Errorf("the flow is flagged because %s", why)
	}
}

func TestKeptEventOfAnotherTenantTakesNoStep(t *testing.T) {
	t.Parallel()
	env, runner, flows := permitFlows(t)
	flows.Settle()
	for _, payer := range []string{"acme", "bolt"} {
		err := runner.Outbox.InTx(mesh.WithHeader(t.Context(), "tenant", "acme"), func(ctx context.Context, tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, `select 1`); err != nil { // the transaction begins before the event
				return err
			}
			env.Headers = map[string]string{"tenant": payer}
			outboxtest.Publish(env, permitPaid, payer, 0)
			flows.Settle()
			return runner.Start(ctx, tx, payer, 0)
		})
		if err != nil {
			t.Fatal(err)
		}
		env.Advance(time.Second)
		flows.Settle()
	}
	flows.Require("acme", flow.Done)
	flows.RequireWaiting("bolt", permitPaid.Type)
}

func TestFlowOfAnotherTenantIsRefused(t *testing.T) {
	t.Parallel()
	_, runner, flows := permitFlows(t)
	as := func(tenant string, fn func(context.Context, pgx.Tx) error) error {
		return runner.Outbox.InTx(mesh.WithHeader(t.Context(), "tenant", tenant), fn)
	}
	start := func(ctx context.Context, tx pgx.Tx) error { return runner.Start(ctx, tx, "27", 0) }
	cancel := func(ctx context.Context, tx pgx.Tx) error { return runner.Cancel(ctx, tx, "27", "no") }
	get := func(ctx context.Context, tx pgx.Tx) error {
		_, err := runner.GetTx(ctx, tx, "27")
		return err
	}
	if err := errors.Join(as("acme", start), as("acme", get), as("", get)); err != nil {
		t.Fatal(err)
	}
	if err := as("acme", start); !errors.Is(err, flow.ErrExists) {
		t.Errorf("a repeated Start returned %v", err)
	}
	for name, err := range map[string]error{"Start": as("bolt", start), "Get": as("bolt", get), "Cancel": as("bolt", cancel)} {
		if errors.Is(err, flow.ErrExists) || !errors.As(err, new(*mesh.FieldError)) || !strings.Contains(err.Error(), "put the tenant into the id") {
			t.Errorf("%s returned %v", name, err)
		}
	}
	flows.Settle()
	flows.RequireWaiting("27", permitPaid.Type)
	if err := as("acme", cancel); err != nil {
		t.Fatal(err)
	}
	flows.Settle()
	flows.Require("27", flow.Undone)
}
