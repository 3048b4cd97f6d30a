package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strconv"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/engine"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/sharedpayload"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// meshPeer is jetmesh: a relay and a subscription, each with its own connection to NATS.
type meshPeer struct {
	schema   outbox.Schema // also the prefix of its streams
	publish  bool
	payload  []byte
	relay    *outbox.Relay
	handlers *mesh.Mesh
	watch    *stopwatch // set before the handlers start
}

func (r *run) jetmesh(ctx context.Context, all *result) (err error) {
	p := &meshPeer{schema: outbox.DefaultSchema, payload: r.payload}
	all.Jetmesh, err = r.measureMesh(ctx, p, mesh.Handle(mesh.RawRoute("peers", "event"), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		return p.arrive(d.AggregateID, 0)
	}))
	return err
}

func (r *run) topic(ctx context.Context, all *result) (err error) {
	p := &meshPeer{schema: "topic", publish: true, payload: r.payload}
	topic := mesh.Topic[json.RawMessage]{Type: "event", AggregateType: "number"}
	subs := make([]mesh.Subscription, r.subscribers)
	for i := range subs {
		subs[i] = mesh.Handle(topic.Subscriber("peers"+strconv.Itoa(i), mesh.FromOldest), func(_ context.Context, d mesh.Delivery[json.RawMessage]) error {
			return p.arrive(d.AggregateID, i*r.events)
		})
	}
	all.Topic, err = r.measureMesh(ctx, p, subs...)
	return err
}

func (r *run) measureMesh(ctx context.Context, p *meshPeer, subs ...mesh.Subscription) (figures, error) {
	err := r.pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error { return p.schema.Migrate(ctx, conn.Conn()) })
	if err != nil {
		return figures{}, fmt.Errorf("make the tables: %w", err)
	}
	if err := sharedpayload.Begin(ctx, readcommitted.DB{Pool: r.pool}, p.schema); err != nil {
		return figures{}, err
	}
	log := zerolog.New(os.Stderr).Level(zerolog.ErrorLevel)
	var relaying *mesh.Mesh
	for _, m := range []**mesh.Mesh{&relaying, &p.handlers} {
		nc, err := mesh.Connect(r.nats)
		if err != nil {
			return figures{}, err
		}
		defer nc.Close()
		if *m, err = mesh.New(nc, mesh.Config{Prefix: string(p.schema), Logger: log}); err != nil {
			return figures{}, err
		}
	}
	if err := engine.Of(relaying).Topology.ApplyTopology(ctx, mesh.Topology{}); err != nil {
		return figures{}, err
	}
	for _, sub := range subs {
		sub.Concurrency = 512
		if err := engine.Of(p.handlers).Place(ctx, sub); err != nil { // create the durable in advance, as for Watermill
			return figures{}, err
		}
		p.handlers.Handle(sub)
	}
	if p.relay, err = outbox.NewRelay(r.pool, relaying, outbox.RelayConfig{Schema: p.schema, Logger: log}); err != nil {
		return figures{}, err
	}
	return r.measure(ctx, p)
}

func (p *meshPeer) write(ctx context.Context, tx pgx.Tx, from, to int) error {
	box := outbox.New(nil).WithSchema(p.schema)
	send, consumer := box.Write, "peers"
	if p.publish {
		send, consumer = box.Publish, ""
	}
	var events []mesh.Event
	for i := from; i < to; i++ {
		events = append(events, mesh.Event{Consumer: consumer, Type: "event", AggregateType: "number", AggregateID: strconv.Itoa(i), Payload: p.payload})
	}
	_, err := send(ctx, tx, events...)
	return err
}

// arrive records a delivery. Those of each subscriber are numbered from its first.
func (p *meshPeer) arrive(aggregateID string, first int) error {
	number, err := strconv.Atoi(aggregateID)
	if err == nil {
		p.watch.arrive(first + number)
	}
	return err
}

func (p *meshPeer) run(ctx context.Context, w *stopwatch) error {
	p.watch = w
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return engine.Of(p.handlers).Run(ctx) })
	group.Go(func() error { return p.relay.Run(ctx) })
	return group.Wait()
}
