package consume

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/slowlock"
	"jetmesh/mesh/event"
)

const (
	// handlerCacheRefreshInterval is how often a process that meets an unhandled event type reads which types the other
	// processes handle.
	handlerCacheRefreshInterval = 5 * time.Second
	// otherProcessDelay is the redelivery delay for an event that another process handles. This process may receive it
	// again.
	otherProcessDelay = time.Second
	// unhandledTypeTTL is the least time that a process remembers a type without a handler. A waiting event may take
	// much longer than a short AwaitHandler to return to this process, and would then begin its wait anew.
	unhandledTypeTTL = 10 * time.Minute
)

// handlerCache caches which event types the other processes handle. During a deploy, or when services share a
// subscription, one process has handlers that another lacks.
type handlerCache struct {
	mu        slowlock.Mutex
	at        time.Time
	others    []roster.Process
	unhandled map[string]unhandledType // types that no process handles, by subscription and type

	// unclaimed holds, by subscription, when an offered lease was taken by no process with the handler. Announcements
	// before that time come from killed processes.
	unclaimed map[string]time.Time
}

// unhandledType holds the first and last time that this process received an event of an unhandled type.
type unhandledType struct{ first, last time.Time }

// maxUnhandledTypes bounds the unhandled types that a process remembers. Beyond it the process forgets them all.
const maxUnhandledTypes = 10_000

// unhandled postpones an event whose type this process does not handle, without counting an attempt. The event fails if
// no process has had a handler for the subscription's AwaitHandler.
func (pool *Pool) unhandled(ctx context.Context, s *Subscription, e *event.Event) *invoke.Failure {
	h := &pool.handlers
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.at) > handlerCacheRefreshInterval {
		if err := h.read(ctx, pool); err != nil && ctx.Err() == nil {
			bus.LogTransient(pool.bus.Log, err).Msg("cannot read the event types that other processes handle")
		}
	}
	key := s.Name + " " + e.Type
	if h.announced(s.Name, e, time.Time{}) {
		delete(h.unhandled, key)
		f := invoke.Failed(event.CodeNoHandler, "waits for another process of subscription %s, which handles event type %s", s.Name, e.Type)
		f.Postponed = true
		f.Delay = otherProcessDelay
		return f
	}
	f := invoke.Failed(event.CodeNoHandler, "subscription %s has no handler for event type %s of consumer %s", s.Name, e.Type, e.Consumer)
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

// announced reports whether another process has said, after the given time, that it handles an event.
func (h *handlerCache) announced(subscription string, e *event.Event, after time.Time) bool {
	return slices.ContainsFunc(h.others, func(p roster.Process) bool {
		s := p.Subscription(subscription)
		return s != nil && hasHandlerFor(s, e) && p.SeenAt.After(after)
	})
}
