package consume

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/slowlock"
	"jetmesh/mesh"
)

const (
	// handlerCacheRefreshInterval is how often a process that meets an unhandled event type reads which types the other
	// processes handle.
	handlerCacheRefreshInterval = 5 * time.Second
	// otherProcessDelay is the redelivery delay for an event whose handler is in another process. The server may
	// deliver the event to this process again.
	otherProcessDelay = time.Second
	// unhandledTypeTTL is the minimum time for which a process remembers an event type that has no handler. A postponed
	// event may take much longer than a short AwaitHandler to come back to this process. If the type were forgotten by
	// then, the wait for a handler would start over.
	unhandledTypeTTL = 10 * time.Minute
)

// handlerCache caches which event types the other processes handle. During a deploy, or when services share a
// subscription, one process has handlers that another lacks.
type handlerCache struct {
	mu        slowlock.Mutex
	at        time.Time
	others    []roster.Process
	unhandled map[string]unhandledType // types that no process handles, by subscription and type
}

// unhandledType holds the first and last time that this process received an event of an unhandled type.
type unhandledType struct{ first, last time.Time }

// maxUnhandledTypes bounds the unhandled types that a process remembers. Beyond it the process forgets them all.
const maxUnhandledTypes = 10_000

// unhandled returns the failure for an event whose type this process does not handle. The failure postpones the event
// without counting an attempt. Once no process has had a handler for as long as the subscription's AwaitHandler, the
// failure counts as an attempt.
func (pool *Pool) unhandled(ctx context.Context, s *Subscription, e *mesh.Event) *invoke.Failure {
	h := &pool.handlers
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.at) > handlerCacheRefreshInterval {
		if err := h.read(ctx, pool); err != nil && ctx.Err() == nil {
			bus.LogTransient(pool.bus.Log, err).Msg("cannot read the event types that other processes handle")
		}
	}
	key := s.Name + " " + e.Type
	if h.announced(s.Name, e, pool.bus.Now().Add(-roster.GoneAfter)) {
		delete(h.unhandled, key)
		pool.missing.forget(s.Name, e)
		f := invoke.Failed(mesh.CodeNoHandler, "waits for another process of subscription %s, which handles event type %s", s.Name, e.Type)
		f.Postponed = true
		f.Why = eventstate.WaitNoHandler
		f.Delay = otherProcessDelay
		return f
	}
	f := invoke.Failed(mesh.CodeNoHandler, "subscription %s has no handler for event type %s of consumer %s", s.Name, e.Type, e.Consumer)
	pool.missing.note(s.Name, e, pool.bus.Now())
	now := time.Now()
	met := h.unhandled[key]
	if now.Sub(met.last) > max(s.AwaitHandler, unhandledTypeTTL) {
		met.first = now
		pool.bus.Log.Warn().Str("subscription", s.Name).Str("consumer", e.Consumer).Str("type", e.Type).Dur("await_handler", s.AwaitHandler).
			Msg("no process of the subscription handles this event type: its events fail unless a handler starts in time")
	}
	met.last = now
	if h.unhandled == nil || len(h.unhandled) >= maxUnhandledTypes {
		h.unhandled = map[string]unhandledType{}
	}
	h.unhandled[key] = met
	if left := s.AwaitHandler - now.Sub(met.first); left > time.Millisecond {
		f.Postponed = true
		f.Why = eventstate.WaitNoHandler
		f.Delay = min(left, handlerCacheRefreshInterval)
	}
	return f
}

func (h *handlerCache) read(ctx context.Context, pool *Pool) error {
	ctx, cancel := context.WithTimeout(ctx, bus.DocumentTimeout)
	defer cancel()
	h.at = time.Now()
	processes, err := pool.registry.Processes(ctx)
	if err != nil {
		return err
	}
	h.others = slices.DeleteFunc(processes, func(p roster.Process) bool { return p.Instance == pool.bus.Instance || p.Stopping })
	return nil
}

// announced reports whether another process has announced a handler for the event, in a process record written after
// the given time.
func (h *handlerCache) announced(subscription string, e *mesh.Event, after time.Time) bool {
	return slices.ContainsFunc(h.others, func(p roster.Process) bool {
		s := p.Subscription(subscription)
		return s != nil && s.Handles(e.Consumer, e.Type) && p.SeenAt.After(after)
	})
}
