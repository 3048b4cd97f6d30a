package outbox_test

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

func TestRollbackPublishesNothing(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var s fixture.Sink
	env.Relay(outbox.RelayConfig{})
	env.Handle(s.On("orders"))
	for range 20 {
		err := outbox.New(env.Pool).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) error {
			if _, err := outbox.New(nil).Write(t.Context(), tx, fixture.Events("orders", 3)...); err != nil {
				return err
			}
			return errors.New("roll back")
		})
		if err == nil {
			t.Fatal("committed")
		}
	}
	after := env.Write(fixture.Events("orders", 5)...)
	env.AwaitCount(outbox.StatusDispatched, 5)
	if s.Count() != 5 || !s.Has(after[4].Row.ID) {
		t.Errorf("handled %d events", s.Count())
	}
}
