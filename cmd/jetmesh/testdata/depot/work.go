package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/saga/command"
	"jetmesh/saga/flow"
)

func keyed(e mesh.Event, key string) mesh.Event {
	e.IdempotencyKey = key
	return e
}

func edit(name string, quiet time.Duration) mesh.Event {
	e := edited.New("1", item{name})
	e.Debounce = mesh.Debounce{Quiet: quiet}
	return e
}

// repeatable writes what both releases write, with the same keys.
func (d *depot) repeatable(ctx context.Context, tx pgx.Tx) error {
	if _, err := d.box.Publish(ctx, tx, keyed(placed.New("handled", item{"handled"}), "placed:handled")); err != nil {
		return err
	}
	_, err := command.Write(ctx, d.box, tx, command.Command{Consumer: "refunds", Type: "order.refund", AggregateType: "order", AggregateID: "1",
		IdempotencyKey: "refund:1", Payload: []byte(`{"Name":"retrying"}`)})
	return err
}

// begin makes the work.
func (d *depot) begin(ctx context.Context) error {
	scheduled := keyed(placed.New("scheduled", item{"scheduled"}), "placed:scheduled")
	scheduled.NotBefore = time.Now().Add(24 * time.Hour)
	events := []mesh.Event{scheduled, edit("first", time.Hour), opened.New("derived", item{"derived"})}
	for _, name := range []string{"retrying", "postponed"} {
		events = append(events, placed.New(name, item{name}))
	}
	for _, name := range []string{"retrying", "second", "third"} {
		events = append(events, booked.New("1", item{name}))
	}
	err := d.box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		_, err := d.box.Publish(ctx, tx, events...)
		return errors.Join(err, d.repeatable(ctx, tx),
			d.plain.Start(ctx, tx, "random", item{"random"}),
			d.final.Start(ctx, tx, "final", item{"final"}),
			d.asking.Start(ctx, tx, "asking", item{"asking"}))
	})
	if err := errors.Join(err, d.sell(ctx, "paid")); err != nil {
		return err
	}
	if err := d.sell(ctx, "aborting"); !errors.Is(err, errHeld) {
		return fmt.Errorf("the sale that cannot be saved: %v", err)
	}
	go d.sell(ctx, "killed") // returns only when the process ends
	return nil
}

// finish sends what the work waits for, and repeats some requests.
func (d *depot) finish(ctx context.Context) error {
	events := []mesh.Event{edit("last", time.Second)}
	for _, id := range []string{"random", "derived", "final"} {
		events = append(events, shipped.New(id, flow.None{}))
	}
	err := d.box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		_, err := d.box.Publish(ctx, tx, events...)
		return errors.Join(err, d.repeatable(ctx, tx), d.box.Reschedule(ctx, tx, "placed:scheduled", time.Now()))
	})
	return errors.Join(err, d.sell(mesh.WithHeader(ctx, "tenant", "acme"), "paid"))
}
