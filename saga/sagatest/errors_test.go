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

	"jetmesh/internal/testkit/logtest"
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
