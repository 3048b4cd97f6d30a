package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

const (
	maxSlowBacklog       = 20_000 // events in the slower phases, once and ordered
	startupSubscriptions = 20
)

// once measures transactional handlers that insert one row.
func (b *bench) once(ctx context.Context, p *phase) error {
	if err := b.createEffects(ctx); err != nil {
		return err
	}
	insert := `insert into ` + b.table("effect") + ` (order_id) values ($1)`
	return b.onceWith(ctx, p, func(ctx context.Context, tx pgx.Tx, orderID string) error {
		_, err := tx.Exec(ctx, insert, orderID)
		return err
	})
}

func (b *bench) onceWith(ctx context.Context, p *phase, effect func(ctx context.Context, tx pgx.Tx, orderID string) error) (err error) {
	if err := b.warmPool(ctx); err != nil {
		return err
	}
	var t tally
	sub := outbox.Handle(outbox.New(b.service.pool).WithSchema(b.Schema), mesh.RawRoute(consumer, mesh.AnyType), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
		if err := effect(ctx, tx, d.AggregateID); err != nil {
			return err
		}
		return t.handle(ctx, d)
	})
	b.result.Once, err = p.handleBacklog(ctx, sub, &t, func(i int) mesh.Event { return b.event(p.name, i) })
	return err
}

// onceBatch is the phase end_to_end with OnceBatch handlers that insert one row for each event.
func (b *bench) onceBatch(ctx context.Context, p *phase) error {
	if err := errors.Join(b.createEffects(ctx), b.warmPool(ctx)); err != nil {
		return err
	}
	var handled atomic.Int64
	insert := `insert into ` + b.table("effect") + ` (order_id) select unnest($1::text[])`
	stop, err := p.runSubscription(ctx, func(*mesh.Mesh) mesh.Subscription {
		return outbox.HandleBatch(outbox.New(b.service.pool).WithSchema(b.Schema), mesh.Route[json.RawMessage]{Consumer: consumer, Type: mesh.AnyType}, func(ctx context.Context, tx pgx.Tx, batch mesh.Batch[json.RawMessage]) error {
			orderIDs := make([]string, len(batch))
			for i := range batch {
				orderIDs[i] = batch[i].AggregateID
			}
			tag, err := tx.Exec(ctx, insert, orderIDs)
			handled.Add(tag.RowsAffected())
			return err
		})
	})
	if err != nil {
		return err
	}
	p.stops = append(p.stops, stop)
	if b.result.OnceBatch, err = b.settleBacklog(ctx, p, &handled, p.startRelay); err != nil {
		return err
	}
	var effects int
	if err := b.pool.QueryRow(ctx, `select count(*) from `+b.table("effect")).Scan(&effects); err != nil {
		return fmt.Errorf("count the effects: %w", err)
	}
	if effects != b.Events {
		return fmt.Errorf("%d events had %d effects", b.Events, effects)
	}
	return nil
}

// createEffects creates the table that transactional handlers insert into. It goes with the schema at the next phase.
func (b *bench) createEffects(ctx context.Context) error {
	_, err := b.pool.Exec(ctx, `create table `+b.table("effect")+` (id bigint generated always as identity primary key, order_id text not null)`)
	if err != nil {
		return fmt.Errorf("create the table of effects: %w", err)
	}
	return nil
}

// ordered measures an ordered subscription whose events all belong to one aggregate.
func (b *bench) ordered(ctx context.Context, p *phase) (err error) {
	var t tally
	sub := mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), t.handle)
	b.result.Ordered, err = p.handleBacklog(ctx, sub, &t, func(i int) mesh.Event {
		e := b.event(p.name, i)
		e.AggregateID = "ORDER-0"
		return e
	})
	return err
}

// handleBacklog returns the rate of a subscription's handlers. It stops after Duration, since distant servers allow few events a second.
func (p *phase) handleBacklog(ctx context.Context, sub mesh.Subscription, t *tally, event func(int) mesh.Event) (float64, error) {
	stop, err := p.runSubscription(ctx, func(*mesh.Mesh) mesh.Subscription { return sub })
	if err != nil {
		return 0, err
	}
	p.stops = append(p.stops, stop)
	n := min(p.Events, maxSlowBacklog)
	if err := p.fillWith(ctx, n, event); err != nil {
		return 0, err
	}
	if err := p.startRelay(ctx); err != nil {
		return 0, err
	}
	var rate float64
	err = await(ctx, "events to be handled", 10*time.Millisecond, func() (int, error) {
		handled, took := t.read()
		rate = round(perSecond(handled-1, took), 0)
		if took >= p.Duration {
			return 0, nil
		}
		return max(0, n-handled), nil
	})
	if err == nil {
		p.logf("%s_per_s %.0f", p.name, rate)
	}
	return rate, err
}

// A tally counts the calls of a handler.
type tally struct {
	mu          sync.Mutex
	calls       int
	first, last time.Time
}

func (t *tally) handle(context.Context, mesh.Delivery[[]byte]) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last = time.Now()
	if t.calls == 0 {
		t.first = t.last
	}
	t.calls++
	return nil
}

func (t *tally) read() (calls int, firstToLast time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.calls, t.last.Sub(t.first)
}

// startSubscriptions measures the first start of a process with several subscriptions.
func (b *bench) startSubscriptions(ctx context.Context, p *phase) error {
	began := time.Now()
	stop, err := p.runMesh(ctx, func(m *mesh.Mesh) {
		for i := range startupSubscriptions {
			m.Handle(mesh.Handle(mesh.RawRoute(fmt.Sprintf("%s-%d", consumer, i), mesh.AnyType), new(tally).handle))
		}
	})
	if err != nil {
		return err
	}
	p.stops = append(p.stops, stop)
	for i := range startupSubscriptions {
		if err := b.awaitPull(ctx, fmt.Sprintf("%s-%d", consumer, i)); err != nil {
			return err
		}
	}
	b.result.Start = round(time.Since(began).Seconds(), 3)
	b.logf("start_s %.3f", b.result.Start)
	return nil
}
