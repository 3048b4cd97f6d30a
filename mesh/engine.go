package mesh

import (
	"context"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/deadletter"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/topology"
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

// Engine is for the other packages of this module: no program can name its argument.
func (m *Mesh) Engine(sibling.Key) engine {
	return engine{m.bus, m.topology, m.ledger, m.registry, m.dead, m.pool}
}

// HandleQueued makes the next attempt at an event of a webhook endpoint's queue, if one is due.
func (en engine) HandleQueued(ctx context.Context, q *sibling.Queued, e Event, handle Handler, backoff Backoff) (sibling.QueueResult, error) {
	return en.pool.HandleQueued(ctx, q, e, handle.adapt(Payloads{}), backoff)
}

// Within makes a subscription share a budget of memory with others.
func (engine) Within(s Subscription, b *sibling.Budget) Subscription {
	s.budget = b
	return s
}

// Until makes a tap ack, unseen, the events that were published at or after a time: its queue takes over from there.
func (engine) Until(s Subscription, t time.Time) Subscription {
	s.until = t
	return s
}

// PassesOver reports whether a subscription passes over the event types that it has never handled.
func (engine) PassesOver(s Subscription) bool { return passesOver(s.tap, s.AwaitHandler) }

// InDatabase is for package outbox: no program can name its arguments.
func (s Subscription) InDatabase(_ sibling.Key, db sibling.Database) Subscription {
	s.databases = map[consume.Route]sibling.Database{}
	for r := range s.routes {
		s.databases[r] = db
	}
	return s
}
