package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/bench/peers/rig"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A subscriber says how a run's events are handled. The zero value is ordered, with an empty handler in one mesh.
type subscriber struct {
	unordered, holds, transactional, slow bool
	processes                             int
}

// A run is an outbox whose subscriber is running.
type run struct {
	*rig.Run
	groups sync.Map // by name
	fail   context.CancelCauseFunc
}

type payload struct {
	Group   string `json:"group"`
	Number  int    `json:"number"`
	Padding string `json:"padding"`
}

var topic = mesh.Topic[payload]{Type: "order.changed", AggregateType: "order"}

const (
	consumer = "ledger"
	chunk    = 1000 // events in a transaction
	patience = 20 * time.Minute
)

func (b *bench) withSubscriber(ctx context.Context, s subscriber, measure func(context.Context, *run) error) error {
	cfg := rig.Config{Schemas: []outbox.Schema{outbox.DefaultSchema}, Connections: 16}
	cfg.Mesh.Logger = zerolog.New(os.Stderr).Level(zerolog.ErrorLevel)
	if s.holds { // each exhausted event would be a line
		cfg.Mesh.Logger = cfg.Mesh.Logger.Level(zerolog.FatalLevel)
	}
	ctx, stop := context.WithTimeout(ctx, patience)
	defer stop()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	err := b.Run(ctx, cfg, func(ctx context.Context, started *rig.Run) error {
		r := &run{Run: started, fail: fail}
		if _, err := r.Pool.Exec(ctx, `create table mesh.effect (number integer)`); err != nil {
			return err
		}
		for range max(s.processes, 1) {
			if err := r.startProcess(ctx, s); err != nil {
				return err
			}
		}
		return measure(ctx, r)
	})
	return errors.Join(context.Cause(ctx), err)
}

func (r *run) startProcess(ctx context.Context, s subscriber) error {
	m, err := r.Connect()
	if err != nil {
		return err
	}
	if err := engine.Of(m).Topology.ApplyTopology(ctx, mesh.Topology{}); err != nil {
		return err
	}
	sub := mesh.Handle(topic.For(consumer), func(_ context.Context, d mesh.Delivery[payload]) error {
		if s.slow {
			time.Sleep(50 * time.Millisecond)
		}
		return r.arrive(d.Data)
	})
	if s.transactional {
		sub = outbox.Handle(outbox.New(r.HandlersPool), topic.For(consumer), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[payload]) error {
			if _, err := tx.Exec(ctx, `insert into mesh.effect values ($1)`, d.Data.Number); err != nil {
				return err
			}
			return r.arrive(d.Data)
		})
	}
	sub.Unordered = s.unordered
	if s.slow {
		sub.Concurrency = 8
	}
	m.Handle(sub)
	r.Programs.Go(func() error { return engine.Of(m).Run(ctx) })
	return engine.Of(m).WaitStarted(ctx)
}

func (r *run) newGroup(name string, aggregates int) *group {
	g := &group{name: name, aggregates: aggregates, arrivals: map[int]int{}}
	r.groups.Store(name, g)
	return g
}

func (r *run) arrive(p payload) error {
	stored, _ := r.groups.Load(p.Group)
	g := stored.(*group)
	if g.fails.Load() && p.Number < g.aggregates {
		return mesh.Permanent(errors.New("the aggregate's first event fails"))
	}
	if err := g.arrive(p.Number); err != nil {
		r.fail(err)
	}
	return nil
}

// write commits a group's next events.
func (r *run) write(ctx context.Context, g *group, n int) error {
	padding := strings.Repeat("x", 255)
	for end := g.written + n; g.written < end; {
		events := make([]mesh.Event, min(chunk, end-g.written))
		for i := range events {
			events[i] = topic.New(fmt.Sprint(g.name, "-", g.written%g.aggregates), payload{g.name, g.written, padding})
			events[i].Consumer = consumer
			g.written++
		}
		err := pgx.BeginFunc(ctx, r.Pool, func(tx pgx.Tx) error {
			_, err := outbox.New(r.Pool).Write(ctx, tx, events...)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// writeSteadily writes 400 events a second until ctx ends.
func (r *run) writeSteadily(ctx context.Context, g *group) error {
	for next := time.Now(); retry.Sleep(ctx, time.Until(next)) == nil; next = next.Add(10 * time.Millisecond) {
		if err := r.write(ctx, g, 4); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}
