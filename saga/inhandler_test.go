package saga_test

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
)

type (
	booking  struct{ saga.AggregateRoot }
	holdSeat struct{}
)

func TestSagaInAHandlerCommitsApart(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	box := outbox.New(env.Pool)
	note := func(ctx context.Context) error {
		return box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
			_, err := box.Write(ctx, tx, meshtest.Event("notes"))
			return err
		})
	}
	actions := new(saga.Registry)
	saga.MustRegister(actions, saga.Action[*booking, holdSeat, int]{
		Code:       "hold-seat",
		Forward:    func(ctx context.Context, _ saga.Key, _ *booking, _ holdSeat) (int, error) { return 1, note(ctx) },
		Compensate: func(ctx context.Context, _ saga.Key, _ holdSeat, _ *int) error { return note(outbox.Join(ctx)) },
	})
	x, err := saga.New(saga.Config{Pool: env.Pool, Registry: actions, Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	env.Run("sagas", x.Run)

	errSoldOut := errors.New("sold out")
	env.Handle(outbox.Handle(box, mesh.RawRoute("bookings", mesh.AnyType), func(ctx context.Context, _ pgx.Tx, _ mesh.Delivery[[]byte]) error {
		err := saga.Execute(ctx, x, saga.Work[*booking]{
			Name: "book", Aggregate: &booking{},
			Logic: func(_ context.Context, b *booking) error { b.Require(holdSeat{}); return nil },
			Save:  func(context.Context, pgx.Tx, *booking) error { return errSoldOut },
		})
		if !errors.Is(err, errSoldOut) {
			t.Errorf("Execute returned %v, want the error of Save", err)
		}
		return mesh.Permanent(err)
	}))
	env.Relay(outbox.RelayConfig{})
	env.AwaitStatus(env.Write(meshtest.Event("bookings"))[0].Row.ID, outbox.StatusFailed)

	var notes int
	if err := env.Pool.QueryRow(t.Context(), `select count(*) from mesh.outbox where consumer = 'notes'`).Scan(&notes); err != nil || notes != 2 {
		t.Errorf("got %d events and error %v, want those of Forward and Compensate", notes, err)
	}
}
