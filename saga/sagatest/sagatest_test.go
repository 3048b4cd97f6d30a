package sagatest_test

import (
	"context"
	"errors"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/fataltest"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/mesh"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga"
	"jetmesh/saga/sagatest"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Run(func() int { return outboxtest.Run(m) })) }

type (
	sale   struct{ saga.AggregateRoot }
	charge struct{ Cents int }
)

func TestSagaOfAHandlerDiesAndIsReplayed(t *testing.T) {
	t.Parallel()
	env, spy := outboxtest.New(t, outboxtest.Config{}), &fataltest.T{TB: t}
	var mended atomic.Bool
	sagas := sagatest.New(spy, env, saga.Config{Service: "shop", Relay: saga.RelayConfig{RetryFor: 24 * time.Hour}, Actions: saga.Actions{saga.Action[*sale, charge, int]{
		Code: "charge", Retry: saga.Retry{Tries: 1},
		Forward: func(context.Context, saga.Key, *sale, charge) (int, error) { return 1, nil },
		Compensate: func(context.Context, saga.Key, charge, *int) error {
			if mended.Load() {
				return nil
			}
			return errors.New("the bank is closed")
		},
	}}})
	env.Handle(mesh.Handle(mesh.RawRoute("shop", "asked"), func(ctx context.Context, _ mesh.Delivery[[]byte]) error {
		return mesh.Permanent(saga.Execute(ctx, sagas.Executor, saga.Work[*sale]{
			Name: "sell", Aggregate: &sale{},
			Logic: func(_ context.Context, s *sale) error { s.Require(charge{900}); return nil },
			Save:  func(context.Context, pgx.Tx, *sale) error { return errors.New("sold out") },
		}))
	}))
	env.Write(mesh.Event{Consumer: "shop", Type: "asked"})
	sagas.Settle()

	dead := sagas.Require("sell", saga.OutcomeDead)
	sagas.RequireStep(dead, "charge", saga.StepDead)
	spy.Fails("sell is dead", func() { sagas.Require("sell", saga.OutcomeCommitted) })
	spy.Fails("charge is DEAD: the bank is closed", func() { sagas.RequireStep(dead, "charge", saga.StepCompensated) })
	spy.Fails("want step refund", func() { sagas.RequireStep(dead, "refund", saga.StepDead) })

	mended.Store(true)
	sagas.Replay(dead.ID)
	sagas.Settle()
	sagas.RequireStep(sagas.Require("sell", saga.OutcomeCompensated), "charge", saga.StepCompensated)
}
