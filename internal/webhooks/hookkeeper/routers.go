package hookkeeper

import (
	"context"
	"errors"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
)

// removeRouters removes the routers that no endpoint needs. That fails while a process still runs one, and the next
// Reconcile tries again. subs and declared must have been read before the endpoints.
func (k *Keeper) removeRouters(ctx context.Context, list []*endpoints.Endpoint, subs []meshtype.SubscriptionState, declared taps.All) (err error) {
	routers := map[string]string{} // the subscriptions, by their consumers
	for own, tap := range declared {
		if len(tap.Types) > 0 && own == taps.RouterConsumer(tap.Source) {
			routers[own] = endpoints.RouterOf(tap.Source) // if NATS has lost its durable
		}
	}
	for _, s := range subs {
		if endpoints.IsRouter(&s) && len(s.Consumers) == 1 {
			routers[s.Consumers[0]] = s.Name
		}
	}
	keep := func(list []*endpoints.Endpoint) {
		for _, e := range list {
			for _, consumer := range e.Consumers {
				if e.Queued() {
					delete(routers, taps.RouterConsumer(consumer))
				}
			}
		}
	}
	keep(list)
	if len(routers) == 0 {
		return nil
	}
	if list, err = k.deps.Endpoints.Current(ctx); err != nil { // an endpoint may be new
		return err
	}
	keep(list)
	for own, name := range routers {
		err = errors.Join(err, k.removeRouter(ctx, own, name))
	}
	return err
}

// removeRouter also makes the relays drop the rows that wait for the router's consumer.
func (k *Keeper) removeRouter(ctx context.Context, own, name string) error {
	m := k.deps.Mesh
	bucket, now := engine.Of(m).Registry.Checkpoints.Bucket, m.Now().UTC()
	if own == endpoints.TopicsConsumer {
		stored, err := subscribers.Open(m.JetStream(), m.Names).Get(ctx, own)
		if err != nil {
			return err
		}
		for _, topic := range stored[0].Topics {
			if !topic.Removed || now.Sub(topic.ChangedAt) < clockskew.Topics { // a relay may still make copies
				return nil
			}
		}
		if _, err := taps.Change(ctx, bucket, func(all taps.All) bool { all[own] = taps.Tap{RemovedAt: now}; return true }); err != nil {
			return err
		}
	}
	err := engine.Of(m).Registry.RemoveSubscription(ctx, name, meshtype.RemoveOptions{Forget: true})
	if errors.Is(err, mesh.ErrNoSubscription) {
		_, err = taps.Remove(ctx, bucket, []string{own}, now)
	}
	return err
}
