package tapupgrade

import (
	"context"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// declareRouters lets the relays copy the endpoints' events from a division on. It returns the time of the division, which is an
// earlier one if the conversion was interrupted.
func (c *Conversion) declareRouters(ctx context.Context, list []*endpoint, d division) (time.Time, error) {
	routers := taps.All{}
	for _, source := range sourcesOf(list) {
		if source != subscribers.WebhookConsumer {
			consumer := taps.RouterConsumer(source)
			routers[consumer] = taps.Tap{Source: source, Inherited: d.inherited(hookstream.RouterOf(source), d.at, d.next)}
			routers.Declare(consumer, taps.Declaration{Source: source, Types: []string{mesh.AnyType}})
		}
		// A router only postpones events, so its records have no history.
		if _, err := c.bus.JS.PurgeSubject(ctx, c.ledger.Stream, c.ledger.RecordSubject(hookstream.RouterOf(source), "*")); err != nil {
			return d.at, err
		}
	}
	all, err := c.declare(ctx, routers)
	for consumer := range routers {
		if position := all[consumer].Inherited; position != nil {
			return position.Periods[0].Until, err
		}
	}
	return d.at, err
}

func sourcesOf(list []*endpoint) (sources []string) {
	for _, e := range list {
		sources = append(sources, e.Consumers...)
	}
	slices.Sort(sources)
	return slices.Compact(sources)
}

// convertRouter copies the old router's backlog into the queues, and gives the new router its durable.
func (c *Conversion) convertRouter(ctx context.Context, source string, list []*endpoint, until time.Time) error {
	t, err := c.readTap(ctx, hookstream.RouterOf(source))
	if err != nil {
		return err
	}
	t.ackWait = hookstream.RouterAckWait
	routedUntil := until
	for _, e := range list {
		if len(t.consumers()) == 0 && slices.Contains(e.Consumers, source) && e.QueuedAt.Before(routedUntil) { // an interrupted conversion has divided earlier
			routedUntil = e.QueuedAt
		}
	}
	list = slices.DeleteFunc(slices.Clone(list), func(e *endpoint) bool {
		return len(t.consumers()) == 0 || !slices.Contains(e.Consumers, source) || !e.QueuedAt.Before(until)
	})
	waiting := map[*endpoint]bool{}
	for _, filter := range []string{c.bus.Names.ConsumerFilter(source), c.bus.Names.ReplayFilter(t.name)} {
		err := c.eachEvent(ctx, t, filter, 0, func(msg *streamread.Message, ev *mesh.Event) (bool, error) {
			for _, e := range list {
				waiting[e] = waiting[e] || t.awaits(msg.Seq) && e.passes(ev)
			}
			return len(list) > 0, nil
		})
		if err != nil {
			return err
		}
	}
	for _, e := range list {
		if waiting[e] || len(t.gaps()) > 0 {
			if err := c.copyBacklog(ctx, e, t, e.QueuedAt, until); err != nil {
				return err
			}
		}
	}
	if source == subscribers.WebhookConsumer {
		if err := c.dropRouted(ctx, t, routedUntil); err != nil {
			return err
		}
	}
	if t.checkpoint == nil {
		t.checkpoint = new(checkpoint)
	}
	t.checkpoint.Ordered = true
	return c.replace(ctx, t, []string{taps.RouterConsumer(source)}, true)
}

// dropRouted deletes the messages of published events from before the division. The new router owns their consumer, and
// would route them again.
func (c *Conversion) dropRouted(ctx context.Context, t *tap, until time.Time) error {
	filter, next := c.bus.Names.ConsumerFilter(subscribers.WebhookConsumer), t.events.CachedInfo().State.LastSeq+1
	err := c.eachEvent(ctx, t, filter, next, func(msg *streamread.Message, _ *mesh.Event) (bool, error) {
		if !msg.Time.Before(until) {
			next = msg.Seq
		}
		return msg.Time.Before(until), nil
	})
	if err != nil || next <= 1 {
		return err
	}
	return t.events.Purge(ctx, jetstream.WithPurgeSubject(filter), jetstream.WithPurgeSequence(next))
}
