//go:build full

package sagatest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga"
	"jetmesh/saga/flow"
	"jetmesh/saga/sagatest"
)

var errWithKey error = &url.Error{Op: "Post", URL: "https://cards.example.com/refund?key=SECRET", Err: io.EOF}

func requireOnlyHost(t *testing.T, place, text string) {
	t.Helper()
	if !strings.Contains(text, "https://cards.example.com/…") || strings.Contains(text, "SECRET") {
		t.Errorf("%s has %s", place, text)
	}
}

func TestSagaKeepsOnlyTheHostOfAURL(t *testing.T) {
	t.Parallel()
	var log logtest.Log
	sagas := sagatest.New(t, outboxtest.New(t, outboxtest.Config{}), saga.Config{Logger: zerolog.New(&log), Actions: saga.Actions{saga.Action[*sale, charge, int]{
		Code: "charge", Retry: saga.Retry{Tries: 1},
		Forward:    func(context.Context, saga.Key, *sale, charge) (int, error) { return 0, errWithKey },
		Compensate: func(context.Context, saga.Key, charge, *int) error { return errWithKey },
	}}})
	err := saga.Execute(t.Context(), sagas.Executor, saga.Work[*sale]{
		Name: "sell", Aggregate: &sale{},
		Logic: func(_ context.Context, s *sale) error { s.Require(charge{900}); return nil },
		Save:  func(context.Context, pgx.Tx, *sale) error { return nil },
	})
	if !errors.Is(err, errWithKey) {
		t.Fatalf("the caller got %v, want its own error", err)
	}
	sagas.Settle()
	requireOnlyHost(t, "the saga", fmt.Sprintf("%+v", sagas.Require("sell", saga.OutcomeDead)))
	requireOnlyHost(t, "the log", log.String())
}

func TestDeadSagaKeepsOnlyTheHostOfItsUndosURL(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	sagas := sagatest.New(t, env, saga.Config{Actions: saga.Actions{saga.Action[*sale, charge, int]{
		Code: "charge", Retry: saga.Retry{Tries: 1},
		Forward:    func(context.Context, saga.Key, *sale, charge) (int, error) { return 1, nil },
		Compensate: func(context.Context, saga.Key, charge, *int) error { return errWithKey },
	}}})
	_ = saga.Execute(t.Context(), sagas.Executor, saga.Work[*sale]{
		Name: "sell", Aggregate: &sale{},
		Logic: func(_ context.Context, s *sale) error { s.Require(charge{900}); return nil },
		Save:  func(context.Context, pgx.Tx, *sale) error { return saga.ErrConflict },
	})
	requireOnlyHost(t, "the step after the rollback", sagas.Require("sell", saga.OutcomeAborting).StepList[0].Error)
	sagas.Settle()
	requireOnlyHost(t, "the step after the relay", sagas.Require("sell", saga.OutcomeDead).StepList[0].Error)
	var event []byte
	if err := env.Pool.QueryRow(t.Context(), `select payload from mesh.outbox where consumer = $1`, saga.DefaultDeadConsumer).Scan(&event); err != nil {
		t.Fatal(err)
	}
	requireOnlyHost(t, "the dead saga's event", string(event))
}

func TestFlowKeepsOnlyTheHostOfAURL(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	step := flow.Await[string](shipped).Apply(func(failing *string, _ string) {
		if *failing == "Apply" {
			panic(errWithKey)
		}
	})
	runner := flow.New(env.Outbox, flow.Definition[string]{Name: "order", MaxAttempts: 2, Steps: []flow.Step[string]{step}})
	runner.Done = func(context.Context, pgx.Tx, flow.Flow[string]) error { return errWithKey }
	flows := sagatest.RunFlows(t, env, runner)
	for _, failing := range []string{"Done", "Apply"} {
		flows.Start(failing, failing)
		outboxtest.Publish(env, shipped, failing, "a parcel")
		flows.Settle()
		flows.Require(failing, flow.Dead)
		var row string
		if err := env.Pool.QueryRow(t.Context(), `select f::text from mesh.flow f where aggregate_id = $1`, failing).Scan(&row); err != nil {
			t.Fatal(err)
		}
		requireOnlyHost(t, "the flow that failed in "+failing, row)
	}
}

func TestFlowRefusesARequestThatWouldLoseItsData(t *testing.T) {
	t.Parallel()
	type sealed struct{ cents int }
	env := outboxtest.New(t, outboxtest.Config{})
	ask := flow.Ask(flow.Request[sealed, flow.None]{Consumer: "bank", Type: "charge"}, func(cents int) sealed { return sealed{cents} })
	orders := flow.New(env.Outbox, flow.Definition[int]{Name: "order", Steps: []flow.Step[int]{ask}})
	err := env.Outbox.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error { return orders.Start(ctx, tx, "1", 900) })
	if err == nil || !strings.Contains(err.Error(), "has no exported field") {
		t.Errorf("got %v", err)
	}
}
