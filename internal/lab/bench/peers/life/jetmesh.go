package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/engine"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/sharedpayload"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const consumer, eventType = "billing", "order.placed"

// usualHandlers is the default of -handlers, and of a subscriber's Concurrency.
const usualHandlers = 16

// concurrency is zero unless -handlers exceeds the default, because a Concurrency turns the sharing of the pool off.
func (s settings) concurrency() int {
	if s.handlers <= usualHandlers {
		return 0
	}
	return s.handlers
}

func newOnce(ctx context.Context, on *servers, s settings) (contender, error) {
	sub := outbox.Handle(outbox.New(on.handlers), mesh.Route[order]{Consumer: consumer, Type: eventType}, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[order]) error {
		return insertInvoices(ctx, tx, 0, d.Data.Number)
	})
	sub.Concurrency = s.concurrency()
	return newJetmesh(ctx, on, s, []mesh.Subscription{sub}, writeOrder)
}

func newTopic(ctx context.Context, on *servers, s settings) (contender, error) {
	placed := mesh.Topic[order]{Type: eventType, AggregateType: "order"}
	subs := make([]mesh.Subscription, s.subscribers)
	for i := range subs {
		subs[i] = outbox.Handle(outbox.New(on.handlers), placed.Subscriber(consumer+strconv.Itoa(i), mesh.FromOldest), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[order]) error {
			return insertInvoices(ctx, tx, i, d.Data.Number)
		})
		subs[i].Concurrency = s.concurrency()
	}
	return newJetmesh(ctx, on, s, subs, func(ctx context.Context, tx pgx.Tx, o order) error {
		e := placed.New(strconv.Itoa(o.Number), o)
		if s.keys {
			e.IdempotencyKey = "order-placed:" + uuid.NewString()
		}
		_, err := outbox.New(nil).Publish(ctx, tx, e)
		return err
	})
}

func newOnceBatch(ctx context.Context, on *servers, s settings) (contender, error) {
	sub := outbox.HandleBatch(outbox.New(on.handlers), mesh.Route[order]{Consumer: consumer, Type: eventType}, func(ctx context.Context, tx pgx.Tx, b mesh.Batch[order]) error {
		numbers := make([]int, len(b))
		for i := range b {
			numbers[i] = b[i].Data.Number
		}
		return insertInvoices(ctx, tx, 0, numbers...)
	})
	sub.BatchSize, sub.BatchWait = s.batchSize, s.batchWait
	return newJetmesh(ctx, on, s, []mesh.Subscription{sub}, writeOrder)
}

func writeOrder(ctx context.Context, tx pgx.Tx, o order) error {
	payload, err := json.Marshal(o)
	if err != nil {
		return err
	}
	_, err = outbox.New(nil).Write(ctx, tx, mesh.Event{
		Consumer: consumer, Type: eventType, AggregateType: "order", AggregateID: strconv.Itoa(o.Number), Payload: payload,
	})
	return err
}

func migrateOutbox(ctx context.Context, on *servers) error {
	err := on.library.AcquireFunc(ctx, func(conn *pgxpool.Conn) error { return outbox.DefaultSchema.Migrate(ctx, conn.Conn()) })
	if err != nil {
		return fmt.Errorf("make the tables: %w", err)
	}
	return nil
}

// newJetmesh makes a relay and the subscriptions' process, each with its own connection to NATS.
func newJetmesh(ctx context.Context, on *servers, s settings, subs []mesh.Subscription, send func(context.Context, pgx.Tx, order) error) (contender, error) {
	if err := migrateOutbox(ctx, on); err != nil {
		return contender{}, err
	}
	if !s.perCopy {
		if err := sharedpayload.Begin(ctx, readcommitted.DB{Pool: on.library}, outbox.DefaultSchema); err != nil {
			return contender{}, err
		}
	}
	if err := on.startNATS(ctx); err != nil {
		return contender{}, err
	}
	var relaying, handling *mesh.Mesh
	for _, m := range []**mesh.Mesh{&relaying, &handling} {
		nc, err := mesh.Connect(on.nats.URL())
		if err != nil {
			return contender{}, err
		}
		on.clients = append(on.clients, nc)
		on.atStop(func() error { nc.Close(); return nil })
		if *m, err = mesh.New(nc, mesh.Config{Logger: errorLog}); err != nil {
			return contender{}, err
		}
	}
	engine.Of(relaying).Bus.Tuning.NewBucketGrace = 0 // a new mesh would keep its topics' log for the first hour
	if err := engine.Of(relaying).Topology.ApplyTopology(ctx, mesh.Topology{}); err != nil {
		return contender{}, err
	}
	for _, sub := range subs {
		if err := engine.Of(handling).Place(ctx, sub); err != nil {
			return contender{}, err
		}
		handling.Handle(sub)
	}
	retention := s.retention()
	relay, err := outbox.NewRelay(on.library, relaying, outbox.RelayConfig{
		Retention: retention, StreamRetention: retention, InboxRetention: retention + time.Second, TopicRetention: retention,
		Gather: s.gather,
	})
	if err != nil {
		return contender{}, err
	}
	commit := func(ctx context.Context, o order) error {
		return outbox.New(on.writers).InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
			if err := insertOrder(ctx, tx, o); err != nil {
				return err
			}
			return send(ctx, tx, o)
		})
	}
	run := func(ctx context.Context) error {
		group, ctx := errgroup.WithContext(ctx)
		group.Go(func() error { return engine.Of(handling).Run(ctx) })
		group.Go(func() error { return relay.Run(ctx) })
		return group.Wait()
	}
	const oldest = `select least((select min(created_at) from mesh.outbox), (select min(created_at) from mesh.topic_event), (select min(handled_at) from mesh.inbox))`
	return contender{commit, run, oldest, `select exists (select from mesh.outbox where settled_at is null)`}, nil
}
