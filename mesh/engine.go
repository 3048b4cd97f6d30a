package mesh

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/deadletter"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/topology"
	"jetmesh/internal/engine/wire"
)

// An engine is the layers of a mesh, for relays, command executors, webhooks and the admin API.
type engine struct {
	*bus.Bus
	*topology.Manager
	*ledger.Ledger
	*registry.Registry
	*deadletter.Store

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

// BlockedIn is the view's Blocked.
func (engine) BlockedIn(ctx context.Context, v *View, ordered map[string]bool) (map[string][]BlockedKey, error) {
	return v.Blocked(ctx, ordered)
}

// Handled is the view's Handled.
func (engine) Handled(v *View, durables []*Durable) map[string]int64 {
	return v.Handled(durables)
}

// RecordFailure marks a span as failed.
func (engine) RecordFailure(span trace.Span, f *invoke.Failure) { invoke.RecordFailure(span, f) }

// SetHeaders sets the headers that [event.Event.Message] would make.
func (engine) SetHeaders(b *sibling.HeaderBuffer, e *Event, msgID string) {
	wire.SetHeaders(b, e, msgID)
}

// InDatabase is for package outbox: no program can name its arguments.
func (s Subscription) InDatabase(_ sibling.Key, db sibling.Database) Subscription {
	s.databases = map[consume.Route]sibling.Database{}
	for r := range s.routes {
		s.databases[r] = db
	}
	return s
}
