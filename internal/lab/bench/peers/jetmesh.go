package main

import (
	"context"
	"fmt"
	"os"
	"strconv"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// meshPeer is jetmesh: a relay and a subscription, each with its own connection to NATS.
type meshPeer struct {
	relay    *outbox.Relay
	handlers *mesh.Mesh
	watch    *stopwatch // set before the handlers start
}

func (r *run) jetmesh(ctx context.Context, all *result) error {
	err := r.pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error { return outbox.DefaultSchema.Migrate(ctx, conn.Conn()) })
	if err != nil {
		return fmt.Errorf("make the tables: %w", err)
	}
	log := zerolog.New(os.Stderr).Level(zerolog.ErrorLevel)
	p := &meshPeer{}
	var relaying *mesh.Mesh
	for _, m := range []**mesh.Mesh{&relaying, &p.handlers} {
		nc, err := mesh.Connect(r.nats)
		if err != nil {
			return err
		}
		defer nc.Close()
		if *m, err = mesh.New(nc, mesh.Config{Logger: log}); err != nil {
			return err
		}
	}
	if err := relaying.ApplyTopology(ctx, mesh.Topology{}); err != nil {
		return err
	}
	sub := mesh.Handle(mesh.RawRoute("peers", "event"), p.handle)
	sub.Concurrency = 512
	if err := p.handlers.Place(ctx, sub); err != nil { // create the durable in advance, as for Watermill
		return err
	}
	p.handlers.Handle(sub)
	if p.relay, err = outbox.NewRelay(r.pool, relaying, outbox.RelayConfig{Logger: log}); err != nil {
		return err
	}
	all.Jetmesh, err = r.measure(ctx, p)
	return err
}

func (p *meshPeer) write(ctx context.Context, tx pgx.Tx, from, to int) error {
	var events []mesh.Event
	for i := from; i < to; i++ {
		events = append(events, mesh.Event{Consumer: "peers", Type: "event", AggregateType: "number", AggregateID: strconv.Itoa(i), Payload: payload})
	}
	_, err := outbox.New(nil).Write(ctx, tx, events...)
	return err
}

func (p *meshPeer) handle(_ context.Context, d mesh.Delivery[[]byte]) error {
	number, err := strconv.Atoi(d.AggregateID)
	if err == nil {
		p.watch.arrive(number)
	}
	return err
}

func (p *meshPeer) run(ctx context.Context, w *stopwatch) error {
	p.watch = w
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return p.handlers.Run(ctx) })
	group.Go(func() error { return p.relay.Run(ctx) })
	return group.Wait()
}
