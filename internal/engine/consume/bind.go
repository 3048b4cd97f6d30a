package consume

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/mesh"
)

// A starting process binds up to maxBinds subscriptions at once. Later it binds at most maxRebinds at once: each bind
// takes a dozen requests, and after a server restart hundreds of processes rebind together.
const (
	maxBinds   = 32
	maxRebinds = 4
)

// bind finds or creates the subscription's durable. It also loads which of its events an operator has replayed or
// skipped.
func (r *runner) bind(ctx context.Context) error {
	share := int64(1)
	r.binds++
	if r.binds > 1 {
		share = maxBinds / maxRebinds
	}
	if err := r.pool.binding.Acquire(ctx, share); err != nil {
		return err
	}
	defer r.pool.binding.Release(share)
	var stream jetstream.Stream
	var assigned registry.Assignment
	if err := bus.Together(
		func() (err error) { stream, err = r.bus.Events(ctx); return err },
		func() (err error) { assigned, err = r.registry.Assignment(ctx, r.sub.Name); return err },
	); err != nil {
		return err
	}
	r.server.meet(r)
	if assigned.ID != r.sub.assigned.ID {
		return r.outdate()
	}
	c, err := r.claimAndPlace(ctx, stream)
	if err != nil {
		return err
	}
	r.storeService(ctx)
	if err := r.bindFairBy(ctx, c.CachedInfo()); err != nil {
		return err
	}
	if err := bus.Together(
		func() error {
			if err := r.pool.decided.Begin(ctx); err != nil || r.streamCreatedAt().IsZero() {
				return err
			}
			return r.pool.decided.Load(ctx, r.sub.Name)
		},
		func() error { return r.failedIDs.load(ctx, r.ledger, r.sub.Name, r.interruptions()) },
		func() error { r.storeRetryLimit(ctx); return nil },
		// Register after claimAndPlace, which may refuse the subscription.
		func() error { return r.pool.registrar.register(ctx, r.sub) },
		func() error { return r.declareTaps(ctx) },
	); err != nil {
		return err
	}
	syncing, cancel := context.WithTimeout(ctx, firstSyncTimeout)
	defer cancel()
	r.syncReadModels(syncing, false) // after a failure, events are postponed until a later sync
	r.durableCreated.Store(new(c.CachedInfo().Created))
	r.consumer = c
	r.fewAcksPending.Store(c.CachedInfo().Config.MaxAckPending < natsconn.MaxAckPending)
	r.streamCreated.Store(new(stream.CachedInfo().Created))
	r.recall.Join(ctx, c.CachedInfo())
	return nil
}

// claimAndPlace claims the subscription's name and consumers, and returns its durable. It refuses a durable whose
// configuration does not fit the subscription.
func (r *runner) claimAndPlace(ctx context.Context, stream jetstream.Stream) (jetstream.Consumer, error) {
	want := r.durable()
	checkpoint := new(meshtype.Checkpoint)
	switch _, found, err := r.registry.Checkpoints.Load(ctx, want.Durable, checkpoint); {
	case err != nil:
		return nil, err
	case checkpoint.RenamedTo != "":
		return nil, fmt.Errorf("mesh: subscription %s was renamed to %s: use that name, or forget the old one with `jetmesh subs rm %s`",
			r.sub.Name, checkpoint.RenamedTo, r.sub.Name)
	case !found:
		checkpoint = nil
	}
	if err := r.registry.RestoreClaims(ctx); err != nil {
		return nil, err
	}
	if err := r.registry.Checkpoints.Claim(ctx, r.sub.Name, r.sub.Consumers()); err != nil {
		return nil, err
	}
	return r.place(ctx, stream, want, checkpoint)
}

// place returns the durable. It creates a missing durable, and recreates one that is at a wrong position.
func (r *runner) place(ctx context.Context, stream jetstream.Stream, want jetstream.ConsumerConfig, checkpoint *meshtype.Checkpoint) (jetstream.Consumer, error) {
	c, err := stream.Consumer(ctx, want.Durable)
	if err == nil {
		if c, err = r.verifyDurable(ctx, want, c); err != nil {
			return nil, err
		}
	} else if !errors.Is(err, jetstream.ErrConsumerNotFound) {
		return nil, fmt.Errorf("mesh: bind durable %s: %w", want.Durable, err)
	}
	if _, err := stream.Info(ctx); err != nil { // read the stream's state after the durable's, so that it is not older
		return nil, fmt.Errorf("mesh: look up stream %s: %w", r.bus.Names.EventsStream(), err)
	}
	if c != nil {
		d, _ := registry.DurableOf(c.CachedInfo())
		why, _, err := registry.Misplaced(ctx, stream, d, checkpoint)
		if err != nil || why == "" {
			return c, err
		}
		r.log.Error().Str("durable", want.Durable).Str("reason", why).Msg("recreating the durable")
		if err := r.registry.DeleteDurable(ctx, want.Durable); err != nil {
			return nil, err
		}
	}
	switch {
	case checkpoint == nil:
	case !registry.Covers(checkpoint, r.sub.Consumers()):
		r.log.Warn().Strs("consumers", checkpoint.Consumers).Msg("the checkpoint covers only these consumers: the subscription starts at the oldest event")
	default:
		if err := registry.StartAtCheckpoint(ctx, checkpoint, stream, &want); err != nil {
			return nil, err
		}
	}
	if checkpoint != nil && checkpoint.OrderSet {
		registry.SetOrder(&want, registry.Order{Ordered: checkpoint.Ordered, Set: true})
	}
	registry.CopyPause(checkpoint, &want, r.bus.Now())
	// A relay that finds the durable sends written events at once, so it must know of the published ones before them.
	if checkpoint == nil {
		if err := r.pool.registrar.register(ctx, r.sub); err != nil {
			return nil, err
		}
	}
	c, err = stream.CreateConsumer(ctx, want)
	if errors.Is(err, jetstream.ErrConsumerExists) {
		c, err = stream.Consumer(ctx, want.Durable)
	}
	if err != nil {
		return nil, fmt.Errorf("mesh: create durable %s: %w", want.Durable, err)
	}
	if c, err = r.verifyDurable(ctx, want, c); err != nil {
		return nil, err
	}
	d, _ := registry.DurableOf(c.CachedInfo())
	_, err = kv.Change(ctx, r.registry.Checkpoints.Bucket, want.Durable, func(f *meshtype.Checkpoint, _ bool) bool {
		registry.SetPosition(f, d, stream.CachedInfo())
		return true
	})
	return c, err
}

func (r *runner) durable() jetstream.ConsumerConfig {
	cfg := registry.DurableConfig(r.bus.Names, r.sub.Name, r.sub.Consumers(), r.sub.AckWait, r.sub.order())
	registry.SetFairBy(&cfg, r.sub.FairBy)
	return cfg
}

// verifyDurable returns the durable with the order that now applies, or an error if it does not fit the subscription. If
// its settings differ from the runner's, it also marks the runner as outdated, so that a new one takes over with those.
func (r *runner) verifyDurable(ctx context.Context, want jetstream.ConsumerConfig, c jetstream.Consumer) (jetstream.Consumer, error) {
	got := c.CachedInfo().Config
	want.AckWait = ackWaitOf(got, r.sub)
	if err := registry.CompareDurable(want, got); err != nil {
		if r.sub.Sources != nil {
			err = fmt.Errorf("%w; a renamed tap keeps its first name in mesh.Tap, and has the new one in Subscription.Name", err)
		}
		return nil, err
	}
	c, err := r.declareOrder(ctx, c)
	if err == nil && !r.matchesDurable(c.CachedInfo().Config) {
		err = r.outdate()
	}
	return c, err
}

// declareOrder gives the durable the code's order, once in each process. An operator's order stays until the code agrees.
func (r *runner) declareOrder(ctx context.Context, c jetstream.Consumer) (_ jetstream.Consumer, err error) {
	cfg := c.CachedInfo().Config
	have, coded := registry.OrderOf(cfg), registry.Order{Ordered: !r.sub.Unordered}
	_, again := r.pool.declaredOrders.Load(r.sub.Name)
	if have != coded && (have.Ordered == coded.Ordered || !have.Set && !again) {
		if c, err = r.registry.ChangeOrder(ctx, cfg, coded); err != nil {
			return nil, err
		}
		if have.Ordered != coded.Ordered {
			r.log.Info().Bool("ordered", coded.Ordered).Msg("changed the subscriber's order, as its code says")
		}
	}
	r.pool.declaredOrders.Store(r.sub.Name, true)
	return c, nil
}

func (s *Subscription) order() registry.Order {
	return registry.Order{Ordered: s.Ordered, Set: s.orderSet}
}

// Place claims the subscriptions' names and consumers and creates their durables. It runs no handler. See
// service.Handlers.Place for the full contract.
func (pool *Pool) Place(ctx context.Context, subs []*Subscription) error {
	stream, err := pool.bus.Events(ctx)
	if err != nil {
		return err
	}
	for _, s := range subs {
		r := pool.newBindOnlyRunner(s, pool.bus.Log)
		if _, err := r.claimAndPlace(ctx, stream); err != nil && !errors.Is(err, errRunnerOutdated) {
			return err
		}
		if err := r.declareTaps(ctx); err != nil {
			return err
		}
	}
	return nil
}

// storeService names the service in the checkpoint, so that it is known when no process is left.
func (r *runner) storeService(ctx context.Context) {
	if r.binds > 1 {
		return
	}
	_, err := kv.Change(ctx, r.registry.Checkpoints.Bucket, r.durableName(), func(f *meshtype.Checkpoint, found bool) bool {
		same := f.Service == r.bus.Service
		f.Service = r.bus.Service
		return found && !same
	})
	if err != nil {
		r.log.Debug().Err(err).Msg("cannot store the name of the subscription's service")
	}
}

// storeRetryLimit stores the subscription's retry limit in NATS if it has changed, so that operators can see it.
func (r *runner) storeRetryLimit(ctx context.Context) {
	want := r.sub.retries(new(mesh.Event))
	_, err := kv.Change(ctx, r.registry.Checkpoints.Bucket, floors.Retries.Key(r.sub.Name), func(n *int, found bool) bool {
		same := found && *n == want
		*n = want
		return !same
	})
	if err != nil {
		r.log.Debug().Err(err).Msg("cannot store the subscription's retry limit; operators will not see it")
	}
}
