package guide

import (
	"context"
	"encoding/json"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/service"
	"jetmesh/saga/command"
)

type RefundRequest struct {
	Cents int64 `json:"cents"`
}

func CancelAndRefund(ctx context.Context, box outbox.Client[pgx.Tx], tx pgx.Tx, o Order) error {
	if _, err := tx.Exec(ctx, `update orders set status = 'cancelled' where id = $1`, o.ID); err != nil {
		return err
	}
	payload, err := json.Marshal(RefundRequest{Cents: o.Cents})
	if err != nil {
		return err
	}
	_, err = command.Write(ctx, box, tx, command.Command{
		Consumer: "refunds", Type: "order.refund", AggregateType: "order", AggregateID: o.ID,
		IdempotencyKey: mesh.Keyf("refund:%s", o.ID), Payload: payload,
	})
	return err
}

func RequestRefund(ctx context.Context, m *mesh.Mesh, o Order) error {
	payload, err := json.Marshal(RefundRequest{Cents: o.Cents})
	if err != nil {
		return err
	}
	_, err = command.Commands{Mesh: m}.Enqueue(ctx, command.Command{
		Consumer: "refunds", Type: "order.refund", AggregateType: "order", AggregateID: o.ID,
		IdempotencyKey: mesh.Keyf("refund:%s", o.ID), Payload: payload,
	})
	return err
}

func RunRefunds(ctx context.Context, natsURL string, refund func(ctx context.Context, key string, cents int64) error) error {
	handler := command.On("refunds", "order.refund", func(ctx context.Context, d command.Delivery[RefundRequest]) error {
		return refund(ctx, d.IdempotencyKey, d.Data.Cents)
	})
	execute := func(ctx context.Context, m *mesh.Mesh) error {
		x := command.NewExecutor(m, command.ExecutorConfig{})
		x.Handle(handler)
		return x.Run(ctx)
	}
	return service.Run(ctx, service.Config{
		NATSURL: natsURL,
		Workers: []func(context.Context, *mesh.Mesh) error{execute},
	})
}
