//go:build full

package tenant_test

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"jetmesh/saga"
	"jetmesh/saga/command"
	"jetmesh/saga/flow"
)

type order struct{ saga.AggregateRoot }

func executeSaga(c trial) outcome {
	saves := 0
	for _, tenant := range []string{c.first, c.second} {
		c.must(saga.Execute(c.contextOf(tenant), c.sagas, saga.Work[*order]{
			ID: c.id, Request: "ada", Aggregate: new(order),
			Save: func(context.Context, pgx.Tx, *order) error {
				saves++
				return nil
			},
		}))
	}
	return apartUnless(saves == 1, repeat)
}

func (c trial) command(tenant string) command.Command {
	return command.Command{Consumer: "bank", Type: "refund", AggregateType: "order", AggregateID: c.id, IdempotencyKey: c.id,
		Payload: []byte("1"), Headers: c.event(tenant).Headers}
}

func writeCommand(c trial) outcome {
	var got command.Enqueued
	write := func(tenant string) error {
		return c.as("", func(ctx context.Context, tx pgx.Tx) (err error) {
			got, err = command.Write(ctx, c.box, tx, c.command(tenant))
			return err
		})
	}
	c.must(write(c.first))
	err := write(c.second)
	return c.unlessRefused(err, repetition(got.Existed, got.Differs))
}

func enqueueCommand(c trial) outcome {
	_, err := c.commands.Enqueue(c.t.Context(), c.command(c.first))
	c.must(err)
	got, err := c.commands.Enqueue(c.t.Context(), c.command(c.second))
	return c.unlessRefused(err, repetition(got.Existed, got.Differs))
}

func (c trial) start(tenant string) error {
	return c.as(tenant, func(ctx context.Context, tx pgx.Tx) error { return c.flows.Start(ctx, tx, c.id, 7) })
}

func startFlow(c trial) outcome {
	c.must(c.start(c.first))
	err := c.start(c.second)
	if errors.Is(err, flow.ErrExists) {
		return repeat
	}
	return c.unlessRefused(err, apart)
}

func getFlow(c trial) outcome {
	c.must(c.start(c.first))
	f, err := c.flows.Get(c.contextOf(c.second), c.id)
	return c.unlessRefused(err, apartUnless(f.Data == 7, reaches))
}

func cancelFlow(c trial) outcome {
	c.must(c.start(c.first))
	err := c.as(c.second, func(ctx context.Context, tx pgx.Tx) error { return c.flows.Cancel(ctx, tx, c.id, "no longer wanted") })
	if err == nil {
		c.await(`state = 'undone' from mesh.flow where aggregate_id = $1`)
	}
	return c.unlessRefused(err, reaches)
}

func publishToFlow(c trial) outcome {
	c.must(c.start(c.first))
	e := c.event(c.second)
	e.Type = paid.Type
	c.store(inGo, e)
	c.await(`count(*) = 1 from mesh.outbox where aggregate_id = $1 and event_type = 'order.paid' and status = 'dispatched'`)
	return apartUnless(c.holds(`state = 'done' from mesh.flow where aggregate_id = $1`), reaches)
}
