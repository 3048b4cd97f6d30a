//go:build full

package outboxtest_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/google/uuid"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga"
	"jetmesh/saga/command"
)

func TestSQLFormsRunOnTheEnvsDB(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	placed := mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}
	refund := command.Command{Consumer: "payment", Type: "refund", AggregateType: "order", AggregateID: "1", Payload: []byte("{}")}
	key := saga.Key{Saga: uuid.NewString(), Seq: 1}.String()
	env.Handle(outbox.Handle(outbox.NewSQL(env.DB()), placed.Subscriber("billing", mesh.FromOldest), func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[int]) error {
		if first, err := saga.BarrierSQL(ctx, tx, key, saga.Forward); !first {
			return errors.Join(errors.New("the barrier remembers a call that was rolled back"), err)
		}
		if _, err := command.Write(ctx, outbox.NewSQL(nil), tx, refund); err != nil || d.Attempt > 1 {
			return err
		}
		return errors.New("not yet")
	}))
	tx, err := env.DB().Begin()
	if err != nil {
		t.Fatal(err)
	}
	_, err = outbox.NewSQL(nil).Publish(t.Context(), tx, placed.New("1", 7))
	if err := errors.Join(err, tx.Commit()); err != nil {
		t.Fatal(err)
	}
	env.Settle()
	env.RequireHandled(env.RequireEvent(outbox.Filter{Consumer: "billing"}).ID)
	env.RequireEvent(outbox.Filter{Consumer: command.BridgeConsumer})

	if tx, err = env.DB().Begin(); err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback()
	if undo, err := saga.BarrierSQL(t.Context(), tx, key, saga.Compensate); !undo || err != nil {
		t.Errorf("the compensation got %v, %v; want true", undo, err)
	}
	if _, err := saga.BarrierSQL(t.Context(), tx, key, saga.Forward); !errors.Is(err, saga.ErrCompensated) {
		t.Errorf("a late call got %v, want ErrCompensated", err)
	}
	if _, err := saga.BarrierSQL(t.Context(), env.DB(), key, saga.Forward); !errors.As(err, new(*mesh.FieldError)) {
		t.Errorf("BarrierSQL on a pool got %v, want a FieldError", err)
	}
	if err := saga.CreateBarrierSQL(t.Context(), env.DB(), "participant"); err != nil {
		t.Error(err)
	}
}
