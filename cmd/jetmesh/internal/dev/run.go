package dev

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/outbox"
)

// runComponents runs all components until ctx ends or one fails. It then drains them in the order in which events flow:
// new orders stop, handlers finish, and the relay settles.
func (d *dev) runComponents(ctx context.Context) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	placing, stopPlacing := detachedContext(ctx)
	defer stopPlacing()
	handling, stopHandling := detachedContext(ctx)
	defer stopHandling()
	relaying, stopRelaying := detachedContext(ctx)
	defer stopRelaying()

	failures := make(chan error, 16+4*len(d.branches)) // room for every component, so that no send blocks
	part := func(wg *sync.WaitGroup, ctx context.Context, run func(context.Context) error) {
		wg.Go(func() {
			if err := run(ctx); err != nil {
				failures <- err
				end()
			}
		})
	}
	var servers, handlers, relay, placers sync.WaitGroup
	part(&servers, ctx, d.watchPostgres)
	part(&servers, ctx, d.serveAdmin)
	// Start the handlers first, so that their durable exists before the relay publishes.
	part(&handlers, handling, d.commands)
	part(&handlers, handling, d.example.runHandlers)
	part(&handlers, handling, d.webhooks.Run)
	for _, b := range d.branches {
		part(&servers, ctx, b.admin.Run)
		if b.handlers != nil {
			part(&handlers, handling, engine.Of(b.handlers).Run)
		}
	}
	err := d.awaitDurable(ctx)
	if err == nil {
		own := &branch{pool: d.pool, schema: outbox.Schema(d.Schema), relay: d.relay, sagaRelay: d.sagaRelay}
		for _, b := range append([]*branch{own}, d.branches...) {
			part(&relay, relaying, b.outlastingDrops(b.relay.Run, zerolog.Nop())) // it warns for itself
			part(&relay, relaying, b.outlastingDrops(b.sagaRelay.Run, d.log))
		}
		err = d.awaitRelay(ctx)
	}
	ready := err == nil
	if ready {
		withdraw, announced := d.announce()
		if announced && d.screen.terminal {
			d.printGreeting(d.screen)
		} else {
			d.printReady(d.screen)
		}
		if d.demo && d.adminListener != nil { // the demo's story would scroll the address away
			d.screen.keep("Open the console at " + d.consoleURL())
		}
		part(&placers, placing, d.example.generateLoad)
		part(&placers, placing, d.updateStatus)
		<-ctx.Done()
		err = withdraw()
		d.screen.endLine()
		d.log.Info().Msg("draining")
	} else if ctx.Err() != nil {
		err = nil // interrupted during startup
	}

	end()
	stopPlacing()
	placers.Wait()
	stopHandling()
	handlers.Wait()
	stopRelaying()
	relay.Wait()
	servers.Wait()
	if ready {
		d.printFinalStatus(context.WithoutCancel(ctx))
		err = errors.Join(err, d.example.check(context.WithoutCancel(ctx), d.screen))
	}
	close(failures)
	for failure := range failures {
		err = errors.Join(err, failure)
	}
	return err
}

// detachedContext returns a context that ignores ctx's cancellation and ends only through its own cancel function.
func detachedContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithCancel(context.WithoutCancel(ctx))
}

// watchPostgres reports an unexpected exit of the private Postgres. The user's own server may restart freely.
func (d *dev) watchPostgres(ctx context.Context) error {
	if d.postgres == nil {
		return nil
	}
	select {
	case <-ctx.Done():
		return nil
	case <-d.postgres.Done():
		return d.postgres.Err()
	}
}

// awaitDurable waits until the example's durable consumer exists.
func (d *dev) awaitDurable(ctx context.Context) error {
	names := d.bridgeMesh.Names
	return pollUntil(ctx, func() (bool, error) {
		_, err := d.bridgeMesh.JetStream().Consumer(ctx, names.EventsStream(), names.OwnerDurable(d.example.consumer()))
		if errors.Is(err, jetstream.ErrConsumerNotFound) {
			return false, nil
		}
		return err == nil, err
	})
}

// awaitRelay waits until the relay is active. In the user's own database, another relay may hold the lease.
func (d *dev) awaitRelay(ctx context.Context) error {
	return pollUntil(ctx, func() (bool, error) { return d.relay.Stats().Active, nil })
}

func pollUntil(ctx context.Context, holds func() (bool, error)) error {
	for {
		if ok, err := holds(); ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(10 * time.Millisecond):
		}
	}
}
