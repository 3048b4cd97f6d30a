package hookupgrade

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/hookstream"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/retry"
	"jetmesh/mesh/meshtype"
)

// A Conversion converts the endpoints of one mesh.
type Conversion struct {
	bus      *bus.Bus
	ledger   *ledger.Ledger
	registry *registry.Registry
	pool     *consume.Pool

	spareBytes atomic.Int64 // what backlogs may still take of the queues' stream
}

// New returns a Conversion. It makes no request.
func New(b *bus.Bus, l *ledger.Ledger, reg *registry.Registry, pool *consume.Pool) *Conversion {
	return &Conversion{bus: b, ledger: l, registry: reg, pool: pool}
}

// Pending counts the endpoints that are not converted.
func (c *Conversion) Pending(ctx context.Context) (int, error) {
	list, err := c.unconverted(ctx)
	return len(list), err
}

// Run converts all endpoints. It needs the admin role.
func (c *Conversion) Run(ctx context.Context) error {
	if err := c.copyFailures(ctx); err != nil {
		return fmt.Errorf("mesh: copy the failed requests to webhook endpoints: %w", err)
	}
	if left, err := c.Pending(ctx); err != nil || left == 0 {
		return err
	}
	return c.registry.WhileLocked(ctx, c.convertAll)
}

func (c *Conversion) convertAll(ctx context.Context) error {
	list, err := c.unconverted(ctx)
	if err != nil {
		return err
	}
	queues, err := c.bus.Open(ctx, hookstream.Of(c.bus.Names).Queues())
	if err != nil {
		return err
	}
	info := queues.CachedInfo()
	c.spareBytes.Store(spareBytes(info))
	latest := info.TimeStamp
	for _, e := range list {
		if err := c.divide(ctx, e, info.TimeStamp); err != nil {
			return fmt.Errorf("mesh: route events to webhook endpoint %s: %w", e.ID, err)
		}
		latest = slices.MaxFunc([]time.Time{latest, e.QueuedAt}, time.Time.Compare)
	}
	// A relay may still run. Its messages from before the division must be in the stream when they are copied.
	if err := retry.Sleep(ctx, latest.Sub(c.bus.Now())+clockskew.Processes); err != nil {
		return err
	}
	converting, ctx := errgroup.WithContext(ctx)
	converting.SetLimit(32)
	for _, e := range list {
		converting.Go(func() error {
			if err := c.convert(ctx, e); err != nil {
				return fmt.Errorf("mesh: move the events of webhook endpoint %s to a queue: %w", e.ID, err)
			}
			return nil
		})
	}
	return converting.Wait()
}

// divide lets the routers take the endpoint's events from now on.
func (c *Conversion) divide(ctx context.Context, e *endpoint, now time.Time) error {
	if !e.QueuedAt.IsZero() {
		now = e.QueuedAt
	}
	var routers []*consume.Subscription
	for _, consumer := range e.Consumers {
		routers = append(routers, &consume.Subscription{
			Name: hookstream.RouterOf(consumer), Tap: true, Ordered: true, AckWait: hookstream.RouterAckWait,
			Start: meshtype.Start{Since: now.Add(-hookstream.RouterLead)}, Routes: map[consume.Route]consume.Handler{{Consumer: consumer}: nil},
		})
	}
	if err := c.pool.Place(ctx, routers); err != nil || !e.QueuedAt.IsZero() {
		return err
	}
	if !e.hasTap { // or an interrupted conversion would forget the endpoint
		never := meshtype.Checkpoint{Subscription: e.queue(), Kind: meshtype.KindTap, Consumers: e.Consumers}
		if err := c.registry.Checkpoints.Set(ctx, c.bus.Names.TapDurable(e.queue()), never); err != nil {
			return err
		}
	}
	return c.storeQueuedAt(ctx, e, now.UTC())
}

func (c *Conversion) convert(ctx context.Context, e *endpoint) error {
	t, err := c.readTap(ctx, e)
	if err != nil {
		return err
	}
	_, err = kv.Change(ctx, c.registry.Checkpoints.Bucket, floors.Queue.Key(e.queue()), func(q *meshtype.Queue, _ bool) bool {
		q.Consumers = e.Consumers
		if until := t.pausedUntil(); until.After(c.bus.Now()) {
			q.PausedUntil = until
		}
		return true
	})
	if err != nil {
		return err
	}
	if err := c.copyBacklog(ctx, e, t); err != nil {
		return err
	}
	return c.deleteTap(ctx, e.queue())
}
