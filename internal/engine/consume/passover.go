package consume

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/taptypes"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/slowlock"
)

// A tapTypeFilter decides which events a tap passes over. A tap passes over an event if none of its processes has ever
// handled the event's type.
type tapTypeFilter struct {
	mu     slowlock.Mutex
	types  taptypes.Types
	readAt time.Time // when the latest read of the tap's handled types began
	warned time.Time
}

// PassOver makes a tap skip the event types that it has never handled.
func (s *Subscription) PassOver() { s.typeFilter = new(tapTypeFilter) }

// tapTypesRefreshInterval is how often a tap with a backlog checks whether another process has added handlers.
const tapTypesRefreshInterval = time.Second

// recordPassOver reports whether the tap may pass over an event. Before it returns true, it stores a time range in NATS
// that covers the event, so that a refill can deliver the event later.
func (p *tapTypeFilter) recordPassOver(ctx context.Context, d *delivery) (pass bool, err error) {
	r := d.r
	e := &d.event
	stored := d.meta.Timestamp
	span := taptypes.Span{Consumer: e.Consumer, Type: e.Type, Source: e.Source, Since: stored, Until: stored}
	if d.publishedAt().IsZero() { // a refilled event has no publish time
		span.Since = taptypes.UnknownSince
	}
	asked := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.types.Handles(e.Consumer, e.Type) {
		return false, nil
	}
	if p.types.Covers(span) && (p.readAt.After(asked) || r.pool.isFreshRead(p.readAt, stored)) {
		return true, nil
	}
	began := time.Now()
	first := false
	reading, cancel := context.WithTimeout(ctx, 2*bus.DocumentTimeout)
	defer cancel()
	types, err := kv.Change(reading, r.registry.Checkpoints.Bucket, floors.Types.Key(r.sub.Name), func(t *taptypes.Types, _ bool) bool {
		first = false
		if t.Handles(e.Consumer, e.Type) || t.Covers(span) {
			return false
		}
		t.LearnFrom(r.pool.otherProcesses(reading, stored), r.sub.Name)
		if !t.Handles(e.Consumer, e.Type) {
			first = t.Pass(span, r.bus.Now())
		}
		return true
	})
	if err != nil {
		if ctx.Err() == nil && time.Since(p.warned) > time.Minute {
			p.warned = time.Now()
			r.logFault(err).Str("type", e.Type).Msg("cannot record the event types that the tap passes over; their events wait")
		}
		return false, err
	}
	if first {
		r.log.Info().Str("consumer", e.Consumer).Str("type", e.Type).Msg("the tap passes over this event type, which it has never handled")
	}
	p.types = types
	p.readAt = began
	return !types.Handles(e.Consumer, e.Type), nil
}

// isFreshRead reports whether a list of handlers that was read at time read can be used for an event that the stream
// stored at time stored. The read must be recent, and later than the event.
func (pool *Pool) isFreshRead(read, stored time.Time) bool {
	age := time.Since(read)
	return age < tapTypesRefreshInterval && pool.bus.Now().Add(-age).After(stored)
}

// otherProcesses lists the other processes. If the bucket cannot be read it returns the last known list, which is safe:
// an event that is passed over by mistake can be refilled.
func (pool *Pool) otherProcesses(ctx context.Context, since time.Time) []roster.Process {
	h := &pool.handlers
	h.mu.Lock()
	defer h.mu.Unlock()
	if !pool.isFreshRead(h.at, since) {
		if err := h.read(ctx, pool); err != nil && ctx.Err() == nil {
			bus.LogTransient(pool.bus.Log, err).Msg("cannot read the event types that other processes handle")
		}
	}
	return slices.Clone(h.others)
}

// storeTypes stores the event types that a tap handles, before the process pulls events. A full bucket does not stop
// the tap, because the list of processes has the types too.
func (r *runner) storeTypes(ctx context.Context) error {
	if !r.sub.Tap {
		return nil
	}
	routes := taptypes.Routes{}
	for route := range r.sub.Routes {
		routes[route.Consumer] = append(routes[route.Consumer], route.EventType)
	}
	_, err := kv.Change(ctx, r.registry.Checkpoints.Bucket, floors.Types.Key(r.sub.Name), func(t *taptypes.Types, _ bool) bool { return t.Learn(routes, r.bus.Now()) })
	if err != nil && !bus.Unreachable(err) {
		bus.LogTransient(r.log, err).Msg("cannot store the event types that the tap handles")
		return nil
	}
	return err
}
