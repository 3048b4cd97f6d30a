//go:build unix

package main

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/drill/workload"
	"jetmesh/mesh"
)

type handler struct {
	name        string
	setup       setup
	ownerFile   string
	subscribers string // the folder in which the drill names the subscribers that have joined
	pool        *pgxpool.Pool
	db          *sql.DB // pool, through database/sql
	journal     *workload.Journal
	log         zerolog.Logger
}

func (h *handler) run(ctx context.Context) error {
	nc, err := connect(h.log)
	if err != nil {
		return err
	}
	defer nc.Close()
	m, err := h.newMesh(nc)
	if err != nil {
		return err
	}
	second, err := h.secondPool(ctx)
	if err != nil {
		return err
	}
	defer second.Close()
	m.Handle(h.subscriptions()...)
	m.Handle(h.flowSubscriptions(second)...)
	m.Handle(stalledSubscriptions()...)
	x := h.executor(m)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return engine.Of(m).Run(ctx) })
	g.Go(func() error { return x.Run(ctx) })
	g.Go(func() error { return h.runLateOwner(ctx, nc) })
	g.Go(func() error { return h.runSubscribers(ctx, nc) })
	return g.Wait()
}

func (h *handler) newMesh(nc *nats.Conn) (*mesh.Mesh, error) {
	return mesh.New(nc, mesh.Config{Defaults: h.setup.defaults, Instance: h.name, DrainTimeout: 10 * time.Second, Logger: h.log})
}

func (h *handler) subscriptions() []mesh.Subscription {
	limited := mesh.Handle(mesh.RawRoute(workload.Limited, workload.EventType), h.handle)
	limited.Limit = mesh.Limit{Concurrency: workload.MaxRunning, Rate: 50}
	jobs := func(consumer string, s mesh.Subscription) mesh.Subscription {
		s.Unordered = true
		return fairIfDrawn(consumer, s)
	}
	return h.withShortWaits(
		jobs(workload.Plain, mesh.Handle(mesh.RawRoute(workload.Plain, workload.EventType), h.handle)),
		jobs(workload.Once, h.once()),
		fairIfDrawn(workload.Ordered, h.ordered(workload.Ordered)),
		jobs(workload.Limited, limited),
		jobs(workload.Replayed, mesh.Handle(mesh.RawRoute(workload.Replayed, workload.EventType), h.handleReplayed)),
		h.tap(workload.Late),
		h.tap(workload.Ordered),
	)
}

// withShortWaits lets retries and redeliveries happen within the drill.
func (h *handler) withShortWaits(subs ...mesh.Subscription) []mesh.Subscription {
	for i := range subs {
		subs[i].AckWait = 5 * time.Second
		subs[i].Backoff = mesh.Backoff{Base: 200 * time.Millisecond, Cap: 2 * time.Second}
		if h.setup == explicit {
			subs[i].Timeout = 2 * time.Minute      // longer than any pause of a process
			subs[i].MaxAttempts = h.setup.attempts // outlasts each fault of Postgres
		}
	}
	return subs
}

// handle handles an event. Its only effect is the journal entries.
func (h *handler) handle(ctx context.Context, d mesh.Delivery[[]byte]) error {
	return h.runWithJournal(ctx, d, func(fate workload.Fate) error { return fate.Result(d.Attempt) })
}

// handleReplayed fails an event until it is replayed.
func (h *handler) handleReplayed(ctx context.Context, d mesh.Delivery[[]byte]) error {
	return h.runWithJournal(ctx, d, func(workload.Fate) error {
		if d.Generation == 0 {
			return mesh.Permanent(errors.New("the drill's event needs a replay"))
		}
		return nil
	})
}

// handleOnce handles an event by inserting a row in tx. A failed attempt must leave no row.
func (h *handler) handleOnce(ctx context.Context, tx *sql.Tx, d mesh.Delivery[[]byte]) error {
	return h.runWithJournal(ctx, d, insertEffect(ctx, tx, h, d))
}

func insertEffect[T any](ctx context.Context, tx *sql.Tx, h *handler, d mesh.Delivery[T]) func(workload.Fate) error {
	return func(fate workload.Fate) error {
		if _, err := tx.ExecContext(ctx, workload.InsertEffect, d.ID, d.Attempt, h.name); err != nil {
			return err
		}
		// A wait for the database postpones the event. That takes an attempt's number, but none of the planned failures.
		postponed := d.MaxAttempts - h.setup.attempts
		return fate.Result(d.Attempt - postponed)
	}
}

// runWithJournal calls do, and writes a journal entry before and after the call.
func (h *handler) runWithJournal(ctx context.Context, d mesh.Delivery[[]byte], do func(workload.Fate) error) error {
	h.journal.Append(workload.Begin, d.ID, d.Attempt)
	return h.runBegun(ctx, &d.Event, d.Attempt, do)
}

// runBegun is runWithJournal after its first entry.
func (h *handler) runBegun(ctx context.Context, e *mesh.Event, attempt int, do func(workload.Fate) error) (err error) {
	fate := workload.FateOf(e.Consumer, e.ID)
	select {
	case <-ctx.Done():
		h.journal.Append(workload.CutOff, e.ID, attempt)
		return ctx.Err()
	case <-time.After(fate.Work):
	}
	defer func() {
		switch p := recover(); {
		case p != nil:
			h.journal.Append(workload.Failed, e.ID, attempt)
			panic(p)
		case err != nil:
			h.journal.Append(workload.Failed, e.ID, attempt)
		default:
			h.journal.Append(workload.Succeeded, e.ID, attempt)
		}
	}()
	return do(fate)
}
