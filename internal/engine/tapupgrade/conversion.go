package tapupgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/engine/topology"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/retry"
	"jetmesh/internal/webhooks/hookstream"
)

// A Conversion converts the taps and endpoints of one mesh.
type Conversion struct {
	bus      *bus.Bus
	ledger   *ledger.Ledger
	registry *registry.Registry

	spareBytes atomic.Int64 // what backlogs may still take of the queues' stream
}

// New returns a Conversion. It makes no request.
func New(b *bus.Bus, l *ledger.Ledger, reg *registry.Registry) *Conversion {
	return &Conversion{bus: b, ledger: l, registry: reg}
}

// Pending counts what is not converted. Routers count as taps.
func (c *Conversion) Pending(ctx context.Context) (left topology.Unconverted, err error) {
	stored, err := c.storedTaps(ctx)
	if err != nil {
		return left, err
	}
	list, err := c.listeners(ctx, stored)
	left.Endpoints = len(slices.DeleteFunc(list, (*endpoint).isConverted))
	left.Taps = len(slices.DeleteFunc(stored, func(name string) bool { return strings.HasPrefix(name, hookstream.QueuePrefix) }))
	return left, err
}

// Run converts everything. It needs the admin role.
func (c *Conversion) Run(ctx context.Context) error {
	if err := c.copyFailures(ctx); err != nil {
		return fmt.Errorf("mesh: copy the failed requests to webhook endpoints: %w", err)
	}
	stored, err := c.storedTaps(ctx)
	if err != nil {
		return err
	}
	if left, err := c.Pending(ctx); err != nil || left.Endpoints+len(stored) == 0 {
		return err
	}
	return c.registry.WhileLocked(ctx, c.convertAll)
}

func (c *Conversion) convertAll(ctx context.Context) error {
	stored, err := c.storedTaps(ctx)
	if err != nil {
		return err
	}
	list, err := c.listeners(ctx, stored)
	if err != nil {
		return err
	}
	events, err := c.bus.Events(ctx)
	if err != nil {
		return err
	}
	d := division{events.CachedInfo().TimeStamp, events.CachedInfo().State.LastSeq + 1}
	if err := c.convertWebhooks(ctx, list, d); err != nil {
		return err
	}
	if stored, err = c.storedTaps(ctx); err != nil {
		return err
	}
	converting, each := errgroup.WithContext(ctx)
	converting.SetLimit(maxConverting)
	for _, name := range stored {
		converting.Go(func() error {
			convert := c.convertTap
			if hookstream.IsWebhooks(name) {
				convert = c.deleteLeftover
			}
			if err := convert(each, name, d); err != nil {
				return fmt.Errorf("mesh: convert tap %s: %w", name, err)
			}
			return nil
		})
	}
	if err := converting.Wait(); err != nil {
		return err
	}
	all, err := c.registry.Taps(ctx)
	for _, t := range all {
		if err == nil && t.Inherited != nil {
			err = c.dropUnowned(ctx, events, t.Source, d)
		}
	}
	return err
}

const maxConverting = 32

// convertWebhooks converts the endpoints, and then their routers, whose backlogs are newer.
func (c *Conversion) convertWebhooks(ctx context.Context, list []*endpoint, d division) error {
	if len(list) == 0 {
		return nil
	}
	queues, err := c.bus.Open(ctx, hookstream.Of(c.bus.Names).Queues())
	if err != nil {
		return err
	}
	c.spareBytes.Store(spareBytes(queues.CachedInfo()))
	dividedAt, err := c.declareRouters(ctx, list, d)
	if err != nil {
		return fmt.Errorf("mesh: declare the routers of webhooks: %w", err)
	}
	unconverted := slices.DeleteFunc(slices.Clone(list), (*endpoint).isConverted)
	latest := dividedAt
	for _, e := range unconverted {
		if err := c.divide(ctx, e, dividedAt); err != nil {
			return fmt.Errorf("mesh: route events to webhook endpoint %s: %w", e.ID, err)
		}
		latest = slices.MaxFunc([]time.Time{latest, e.QueuedAt}, time.Time.Compare)
	}
	// A relay may still run. Its messages from before the division must be in the stream when they are copied.
	if err := retry.Sleep(ctx, latest.Sub(c.bus.Now())+clockskew.Processes); err != nil {
		return err
	}
	converting, each := errgroup.WithContext(ctx)
	converting.SetLimit(maxConverting)
	for _, e := range unconverted {
		converting.Go(func() error {
			if err := c.convert(each, e); err != nil {
				return fmt.Errorf("mesh: move the events of webhook endpoint %s to a queue: %w", e.ID, err)
			}
			return nil
		})
	}
	if err := converting.Wait(); err != nil {
		return err
	}
	for _, source := range sourcesOf(list) {
		if err := c.convertRouter(ctx, source, list, dividedAt); err != nil {
			return fmt.Errorf("mesh: convert the webhook router of %s: %w", source, err)
		}
	}
	return nil
}

// divide lets the routers take the endpoint's events from a time on.
func (c *Conversion) divide(ctx context.Context, e *endpoint, at time.Time) error {
	if !e.QueuedAt.IsZero() {
		return nil
	}
	if !e.hasTap { // or an interrupted conversion would forget the endpoint
		never := meshtype.Checkpoint{Subscription: e.queue(), Kind: taps.FormerKind, Consumers: e.Consumers}
		if err := c.registry.Checkpoints.Set(ctx, taps.FormerDurable(e.queue()), never); err != nil {
			return err
		}
	}
	return c.storeQueuedAt(ctx, e, at.UTC())
}

// deleteLeftover deletes a router without endpoints, or the tap of a removed endpoint. That of an unreadable one stays.
func (c *Conversion) deleteLeftover(ctx context.Context, name string, _ division) error {
	if id, ofEndpoint := strings.CutPrefix(name, hookstream.QueuePrefix); ofEndpoint {
		if _, _, exists, err := c.endpoints().Get(ctx, "endpoint."+id); err != nil || exists {
			return err
		}
	}
	return c.endTap(ctx, name)
}

// endTap deletes a tap that has no successor with a durable.
func (c *Conversion) endTap(ctx context.Context, name string) error {
	if err := c.registry.Checkpoints.Delete(ctx, floors.Name.Key(name), floors.Retries.Key(name), floors.Readers.Key(name)); err != nil {
		return err
	}
	return c.deleteTap(ctx, name)
}

func (c *Conversion) convert(ctx context.Context, e *endpoint) error {
	t, err := c.readTap(ctx, e.queue())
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
	if err := c.copyBacklog(ctx, e, t, e.CreatedAt, e.QueuedAt); err != nil {
		return err
	}
	return c.endTap(ctx, e.queue())
}
