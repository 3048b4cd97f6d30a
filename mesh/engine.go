package mesh

import (
	"context"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/deadletter"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/topology"
	"jetmesh/internal/jsonx/shape"
)

// An engine holds the layers of a mesh, for relays, command executors, webhooks and the admin API. Its few methods need
// the private fields of a [Subscription] or a [Delivery].
type engine struct {
	Bus         *bus.Bus
	Topology    *topology.Manager
	Ledger      *ledger.Ledger
	Registry    *registry.Registry
	DeadLetters *deadletter.Store

	pool *consume.Pool
}

// Engine is for internal use: other modules cannot name its argument's type.
func (m *Mesh) Engine(sibling.Key) engine {
	return engine{m.bus, m.topology, m.ledger, m.registry, m.dead, m.pool}
}

// HandleQueued makes the next attempt at an event of a webhook endpoint's queue, if one is due.
func (en engine) HandleQueued(ctx context.Context, q *sibling.Queued, e Event, handle Handler, backoff Backoff) (sibling.QueueResult, error) {
	return en.pool.HandleQueued(ctx, q, e, handle.adapt(Payloads{}), backoff)
}

// Within makes s share the memory budget b with other subscriptions.
func (engine) Within(s Subscription, b *sibling.Budget) Subscription {
	s.budget = b
	return s
}

// Until makes a tap ack, without handling them, the events published at or after t. The tap's queue delivers those.
func (engine) Until(s Subscription, t time.Time) Subscription {
	s.until = t
	return s
}

// CheckSubscriptions reports the invalid settings that [Mesh.Run] would report for subs.
func (engine) CheckSubscriptions(subs []Subscription) error {
	_, err := merge(subs)
	return err
}

// Reusable returns subs without their [Subscription.AtEnd] functions, so that one Run after another can use them. end
// calls those functions.
func (engine) Reusable(subs []Subscription) (reusable []Subscription, end func()) {
	var ends []func()
	for _, s := range subs {
		ends, s.atEnd = append(ends, s.atEnd...), nil
		reusable = append(reusable, s)
	}
	return reusable, func() {
		for _, fn := range ends {
			fn()
		}
	}
}

// PassesOver reports whether s skips the event types that it has never handled.
func (engine) PassesOver(s Subscription) bool { return passesOver(s.tap, s.AwaitHandler) }

// Topics returns the consumers and published types that s subscribes to.
func (engine) Topics(s Subscription) []consume.Route { return slices.Collect(maps.Keys(s.topics)) }

// TimeOf checks a consumer's start, and returns the time of [FromTime]. The other starts have the zero time.
func (engine) TimeOf(f From, consumer, eventType string) (time.Time, error) {
	return f.at, f.check(consume.Route{Consumer: consumer, EventType: eventType})
}

// InDatabase is for package outbox: other modules cannot name its arguments' types.
func (s Subscription) InDatabase(_ sibling.Key, db sibling.Database) Subscription {
	s.databases = map[consume.Route]sibling.Database{}
	for r := range s.routes {
		s.databases[r] = db
	}
	return s
}

// Shapes is for internal use: other modules cannot name its argument's type. It derives what the handlers of s read, and
// what a flow or its participant writes.
func (s Subscription) Shapes(sibling.Key) (readers []shape.Reader, writers []shape.Writer) {
	for route := range s.routes {
		r := shape.Reader{Type: route.EventType, Consumer: route.Consumer}
		switch {
		case s.reads == nil:
			r.Unknown = shape.Raw
		case s.codec:
			r.Unknown = shape.Codec
		default:
			r.Shape, r.RefuseUnknown, r.RequireFields = shape.OfReader(s.reads), s.Payloads.RefuseUnknown, s.Payloads.RequireFields
			if s.Payloads.Upcast != nil {
				r.Unknown = shape.Upcast
			}
		}
		readers = append(readers, r)
	}
	if s.addShapes != nil {
		readers, writers = s.addShapes(readers)
	}
	for i := range readers {
		readers[i].Subscription, readers[i].Tap = s.Name, s.tap
	}
	return readers, writers
}

// WithShapes is for package flow: other modules cannot name its first argument's type. fn gets the readers of the
// handlers, and returns the result of [Subscription.Shapes].
func (s Subscription) WithShapes(_ sibling.Key, fn func([]shape.Reader) ([]shape.Reader, []shape.Writer)) Subscription {
	s.addShapes = fn
	return s
}

// Around is for package flow: other modules cannot name its first argument's type. It wraps each handler of s.
func (s Subscription) Around(_ sibling.Key, wrap func(Handler) Handler) Subscription {
	s.routes = maps.Clone(s.routes)
	for r, h := range s.routes {
		s.routes[r] = wrap(h)
	}
	return s
}

// AlsoSubscribed is for package flow: other modules cannot name its first argument's type. It subscribes the consumer's
// handler of [AnyType] to a published type. find returns the start; the zero time means the oldest event.
func (s Subscription) AlsoSubscribed(_ sibling.Key, consumer, eventType string, find func(context.Context) time.Time) Subscription {
	all, r := consume.Route{Consumer: consumer, EventType: AnyType}, consume.Route{Consumer: consumer, EventType: eventType}
	topics := map[consume.Route]consume.From{r: {Find: &find}}
	maps.Copy(topics, s.topics)
	s.routes, s.databases, s.topics = maps.Clone(s.routes), maps.Clone(s.databases), topics
	s.routes[r] = s.routes[all]
	if db := s.databases[all]; db != nil {
		s.databases[r] = db
	}
	return s
}
