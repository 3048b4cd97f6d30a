package main

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

var poolScenarios = []scenario{
	{Name: "pool-hang", Title: "One tenant hangs in two subscribers, on a pool of 4", sharesPool: true, hanging: 1, hangingEvents: 30},
	{Name: "pool-slow", Title: "Three subscribers with 2 s calls, on a pool of 4", sharesPool: true, slowEvents: 100},
}

var poolSubscribers = [...]string{"a", "b", "c", "d"}

const (
	quietCall  = 10 * time.Millisecond
	slowCall   = 2 * time.Second
	quietBurst = 60
)

// measurePool is [run.measure] for subscribers that share a pool.
func (r *run) measurePool(ctx context.Context) (result, error) {
	m, err := r.Connect()
	if err != nil {
		return result{}, err
	}
	if err := engine.Of(m).Topology.ApplyTopology(ctx, mesh.Topology{}); err != nil {
		return result{}, err
	}
	var failures [len(poolSubscribers)]atomic.Int64
	for i, name := range poolSubscribers {
		m.Handle(r.poolSubscriber(name, &failures[i]))
	}
	r.Programs.Go(func() error { return engine.Of(m).Run(ctx) })
	for _, step := range []func(context.Context) error{engine.Of(m).WaitStarted, r.writePoolBacklog, r.StartRelays} {
		if err := step(ctx); err != nil {
			return result{}, err
		}
	}
	if r.hanging == 0 {
		return r.measureBurst(ctx)
	}
	for r.hangingEvents > 0 && min(failures[0].Load(), failures[1].Load()) < 2 {
		if err := retry.Sleep(ctx, quietPause); err != nil {
			return result{}, err
		}
	}
	if err := retry.Sleep(ctx, r.timeout); err != nil {
		return result{}, err
	}
	return r.measureQuiet(ctx, func(n int) mesh.Event { return r.eventFor(poolSubscribers[n%2], quietTenant(n), n) })
}

func (r *run) poolSubscriber(name string, failures *atomic.Int64) mesh.Subscription {
	box := outbox.New(r.HandlersPool).WithSchema(r.Schemas[0])
	sub := outbox.Handle(box, topic.For(name), func(ctx context.Context, _ pgx.Tx, d mesh.Delivery[payload]) error {
		switch {
		case strings.HasPrefix(d.AggregateID, hangingTenant):
			<-ctx.Done()
			failures.Add(1)
			return ctx.Err()
		case d.Data.Quiet == 0:
			return retry.Sleep(ctx, slowCall)
		}
		r.arrived(d.Data)
		return retry.Sleep(ctx, quietCall)
	})
	if r.hanging > 0 {
		sub.Timeout = r.timeout
	}
	return sub
}

func (r *run) eventFor(subscriber, tenant string, quiet int) mesh.Event {
	e := r.event(tenant, tenant, quiet)
	e.Consumer = subscriber
	return e
}

func (r *run) writePoolBacklog(ctx context.Context) error {
	var events []mesh.Event
	for n := range 2 * r.hangingEvents {
		events = append(events, r.eventFor(poolSubscribers[n%2], fmt.Sprint(hangingTenant, 0), 0))
	}
	for n := range 3 * r.slowEvents {
		events = append(events, r.eventFor(poolSubscribers[n%3], busyTenant(0), 0))
	}
	if len(events) == 0 {
		return nil
	}
	return r.commit(ctx, 0, events...)
}

// measureBurst gives the last subscriber all its quiet events at once, when the slow calls have filled the pool.
func (r *run) measureBurst(ctx context.Context) (result, error) {
	if err := retry.Sleep(ctx, 5*time.Second); err != nil {
		return result{}, err
	}
	began := time.Now()
	var events []mesh.Event
	for n := range quietBurst {
		r.noteWritten()
		events = append(events, r.eventFor(poolSubscribers[3], quietTenant(0), n+1))
	}
	if err := r.commit(ctx, 0, events...); err != nil {
		return result{}, err
	}
	measured := r.awaitResult(30 * time.Second)
	measured.Rate = float64(r.handled.Load()) / time.Since(began).Seconds()
	return measured, ctx.Err()
}
