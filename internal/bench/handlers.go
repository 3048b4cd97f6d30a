package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/mesh"
)

// startHandlers runs fn for every event until the phase ends. It returns once the subscription is pulling messages.
func (p *phase) startHandlers(ctx context.Context, fn mesh.Handler) error {
	stop, err := p.runHandlers(ctx, fn)
	if err == nil {
		p.stops = append(p.stops, stop)
		p.stopHandlers = stop
	}
	return err
}

// makeDurable creates the handlers' durable, by starting a subscription and stopping it again.
func (p *phase) makeDurable(ctx context.Context) error {
	stop, err := p.runHandlers(ctx, func(context.Context, mesh.Delivery[[]byte]) error {
		return errors.New("there is no event yet")
	})
	if err != nil {
		return err
	}
	return stop()
}

func (p *phase) runHandlers(ctx context.Context, fn mesh.Handler) (stop func() error, err error) {
	return p.runSubscription(ctx, func(*mesh.Mesh) mesh.Subscription {
		sub := mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), fn)
		sub.Concurrency = p.Concurrency
		return sub
	})
}

// runSubscription runs the subscription that owns the benchmark's events, in a separate Mesh.
func (p *phase) runSubscription(ctx context.Context, subscribe func(*mesh.Mesh) mesh.Subscription) (stop func() error, err error) {
	if stop, err = p.runMesh(ctx, func(m *mesh.Mesh) { m.Handle(subscribe(m)) }); err != nil {
		return nil, err
	}
	if err := p.awaitPull(ctx, consumer); err != nil {
		return nil, errors.Join(err, stop())
	}
	return stop, nil
}

// runMesh runs a mesh on a connection of its own.
func (p *phase) runMesh(ctx context.Context, register func(*mesh.Mesh)) (stop func() error, err error) {
	nc, err := mesh.Connect(p.service.natsURL)
	if err != nil {
		return nil, err
	}
	m, err := mesh.New(nc, mesh.Config{Prefix: p.Prefix, Logger: p.Logger})
	if err != nil {
		nc.Close()
		return nil, err
	}
	register(m)

	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	ended := make(chan error, 1)
	go func() {
		err := engine.Of(m).Run(running)
		if err != nil {
			p.fail(fmt.Errorf("the handlers ended: %w", err))
		}
		ended <- err
	}()
	return sync.OnceValue(func() error {
		cancel()
		err := <-ended
		nc.Close()
		return err
	}), nil
}

// awaitPull waits until the subscription's durable has a waiting pull request.
func (b *bench) awaitPull(ctx context.Context, name string) error {
	return await(ctx, "the handlers to begin", 5*time.Millisecond, func() (int, error) {
		info, err := b.ownerInfo(ctx, name)
		if err != nil || info != nil && info.NumWaiting > 0 {
			return 0, err
		}
		return 1, nil
	})
}
