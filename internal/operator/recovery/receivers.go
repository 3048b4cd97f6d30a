package recovery

import (
	"context"
	"maps"
	"slices"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/operator"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// A receiver is a subscription or a webhook endpoint that reads one consumer's events.
type receiver struct {
	name          string              // of its subscription
	delivered     uint64              // the last stream sequence that it, or its queue, has got
	endpoint      *endpoints.Endpoint // nil for a subscription
	transactional map[string]bool     // as marks.Reader.Types; nil if it has no transactional handler
	loss          *marks.Loss         // of its own database; usually nil
}

// receivers are listed by consumer.
type receivers map[string][]receiver

func readReceivers(ctx context.Context, op operator.Operator) (receivers, error) {
	subs, err := engine.Of(op.Mesh).Registry.Subscriptions(ctx)
	if err != nil {
		return nil, err
	}
	s := newSurvey(op)
	runs, err := s.keeper.Runs(ctx)
	if err != nil {
		return nil, err
	}
	losses, err := s.store.Losses(ctx)
	if err != nil {
		return nil, err
	}
	latest := map[[2]string]marks.Run{}
	for _, run := range runs {
		latest[[2]string{run.Subscription, run.Consumer}] = run
	}
	all, delivered := receivers{}, map[string]uint64{}
	hasEndpoints := false
	for _, sub := range subs {
		if sub.Durable == nil {
			continue
		}
		delivered[sub.Name] = sub.Durable.Delivered
		if _, isEndpoint := endpoints.IDOf(sub.Name); isEndpoint || endpoints.IsRouter(&sub) {
			hasEndpoints = true
			continue
		}
		for _, consumer := range sub.Consumers {
			reader := marks.Reader{Subscription: sub.Name, Consumer: consumer}
			r := receiver{name: sub.Name, delivered: sub.Durable.Delivered, loss: losses.Find(reader.Key())}
			if consumer == command.BridgeConsumer { // a command's id comes from its key
				r.transactional = map[string]bool{mesh.AnyType: true}
			} else if run := latest[[2]string{sub.Name, consumer}]; !run.EndedBefore(sub.Durable.AckedAt) {
				r.transactional = run.Types
			}
			all[consumer] = append(all[consumer], r)
		}
	}
	if !hasEndpoints {
		return all, nil
	}
	list, err := endpoints.NewRegistry(op.Mesh).Current(ctx)
	if err != nil && len(list) == 0 { // otherwise one endpoint is unreadable, which must not stop a repair
		return nil, err
	}
	for _, e := range list {
		name := endpoints.SubscriptionOf(e.ID)
		for _, consumer := range e.Consumers {
			reader := name
			if e.Queued() {
				reader, consumer = endpoints.RouterOf(consumer), taps.RouterConsumer(consumer)
			}
			all[consumer] = append(all[consumer], receiver{name: name, delivered: delivered[reader], endpoint: e})
		}
	}
	return all, nil
}

func (r *receiver) title() string {
	if r.endpoint != nil {
		return "endpoint " + r.endpoint.Name
	}
	return r.name
}

// gets reports whether a message of the receiver's consumer is meant for it.
func (r *receiver) gets(e *VanishedEvent) bool {
	return r.endpoint == nil || r.endpoint.Wants(taps.Original(e.event)) && (r.endpoint.Owner || !r.endpoint.CreatedAt.After(e.SentAt))
}

// mayLack reports whether the receiver's database may have lost a vanished event's effect, or its repair may have skipped
// the event. An event from before the lost period counts too, since it may have waited in a backlog.
func (r *receiver) mayLack(e *VanishedEvent) bool {
	if r.loss == nil {
		return false
	}
	p := r.loss.Parts[e.event.Source]
	return p != nil && (!e.SentAt.After(r.loss.NoticedAt) || p.Reopened != nil && p.Reopened.Fence.Covers(e.seq, e.SentAt))
}

// dropsRepeats reports whether the receiver recognises an event of a type by its key, or has no handler for it.
func (r *receiver) dropsRepeats(eventType string) bool {
	for _, t := range []string{eventType, mesh.AnyType} {
		if transactional, handles := r.transactional[t]; handles {
			return transactional
		}
	}
	return r.transactional != nil
}

// getsSameKey reports whether the receiver is an endpoint, and gets an event's repeat with the same Webhook-Idempotency-Key.
func (r *receiver) getsSameKey(e *VanishedEvent) bool {
	return r.endpoint != nil && (r.endpoint.Owner || e.sameCause)
}

func (r *receiver) dropsAllRepeats() bool {
	return r.transactional != nil && !slices.Contains(slices.Collect(maps.Values(r.transactional)), false)
}
