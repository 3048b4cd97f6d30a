package hookqueue

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/retry"
	"jetmesh/internal/slowlock"
	"jetmesh/mesh"
)

// A Writer stores events in queues. If a queue is full, the Writer records a [Gap] instead, so that an unreachable
// endpoint does not delay the others. It is safe for concurrent use.
type Writer struct {
	store   Store
	expect  func(queue, msgID string, e mesh.Event) // see [Runner.Writer]
	gapMu   slowlock.Mutex                          // serializes gap writes, so that one write covers the events that waited for the lock
	repeats map[overflowKey]time.Time               // when NoteRepeat last stored a gap; gapMu guards it

	mu          sync.Mutex
	full        map[string][]Gap             // periods of overflow by queue; kept until the queue is half empty
	unheld      map[overflowKey]bool         // no gap holds their events
	holding     map[overflowKey]*holdRequest // the latest that is not done
	refreshedAt time.Time
	uncounted   map[overflowKey]int // overflowed events not yet counted in their Gap
	marked      map[string]bool     // the outboxes that markSender has marked
}

// An overflowKey identifies the events of one consumer and one outbox in one queue.
type overflowKey struct{ queue, consumer, source string }

// NewWriter returns a Writer. The mesh's NATS user needs the webhook role.
func NewWriter(m *mesh.Mesh) *Writer {
	return &Writer{
		store: Of(m), expect: func(string, string, mesh.Event) {}, full: map[string][]Gap{}, unheld: map[overflowKey]bool{},
		holding: map[overflowKey]*holdRequest{}, uncounted: map[overflowKey]int{}, marked: map[string]bool{}, repeats: map[overflowKey]time.Time{},
	}
}

const (
	refreshInterval   = 2 * time.Second
	overflowLookahead = 2 * time.Second // a Gap extends this far past its event, so that later overflow needs no write
)

// Write stores a copy of an event in the named queue. It records a gap instead if the queue is full, or if it is ordered
// and has yet to get the events that found it full. The event was first published between since and until.
func (w *Writer) Write(ctx context.Context, name string, ordered bool, e mesh.Event, since, until time.Time) error {
	w.refreshFullQueues(ctx)
	w.markSender(e.Source)
	g := Gap{Consumer: e.Consumer, Source: e.Source, Since: since, Until: until}
	if _, full := w.gapsOf(name); !full {
		if ordered {
			if held, err := w.hold(ctx, name, g, false); held || err != nil {
				return err
			}
		}
		w.expect(name, wire.QueuedID(e.ID, name, ""), e)
		if err := w.store.Enqueue(ctx, name, e, ""); !errors.Is(err, ErrFull) {
			return err
		}
	}
	if ordered {
		_, err := w.hold(ctx, name, g, true)
		return err
	}
	if err := w.ensureGap(ctx, name, g); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.uncounted[overflowKey{name, g.Consumer, g.Source}]++
	return nil
}

// NoteRepeat follows the [Writer.Write] of an event that its relay has sent again. An ordered queue may have had later
// events already, so a gap makes the refill end on the newest.
func (w *Writer) NoteRepeat(ctx context.Context, name string, e mesh.Event) error {
	key, written := overflowKey{name, e.Consumer, e.Source}, w.store.m.Now()
	w.gapMu.Lock()
	defer w.gapMu.Unlock()
	if w.repeats[key].After(written) {
		return nil
	}
	now := w.store.m.Now()
	if err := w.store.addGap(ctx, name, Gap{Consumer: e.Consumer, Source: e.Source, Since: now, Until: now, Lost: true, Repeat: true}, true); err != nil {
		return err
	}
	w.repeats[key] = now
	return nil
}

// markSender tells the admin servers that the queues get an outbox's events. They keep that in Postgres, so that a loss
// names the outbox even if it has no admin server.
func (w *Writer) markSender(source string) {
	w.mu.Lock()
	known := w.marked[source] || uuid.Validate(source) != nil
	if !known {
		w.marked[source] = true
	}
	w.mu.Unlock()
	if !known {
		w.store.MarkSender(source)
	}
}

// Run periodically updates the event counts of the gaps, until ctx ends.
func (w *Writer) Run(ctx context.Context) {
	for range retry.Every(ctx, refreshInterval) {
		w.mu.Lock()
		uncounted := w.uncounted
		w.uncounted = map[overflowKey]int{}
		w.mu.Unlock()
		for o, events := range uncounted {
			if err := w.store.countInGap(ctx, o, events); err != nil { // no retry: the update may have taken effect
				w.store.m.Logger().Debug().Err(err).Str("subscription", o.queue).Msg("cannot count the events beyond a full webhook queue")
			}
		}
	}
}

// ensureGap stores a period in which a queue was full, unless a recently stored period covers it.
func (w *Writer) ensureGap(ctx context.Context, name string, g Gap) error {
	w.gapMu.Lock()
	defer w.gapMu.Unlock()
	stored, _ := w.gapsOf(name)
	if slices.ContainsFunc(stored, func(old Gap) bool { return old.covers(g) }) {
		return nil
	}
	// Events are routed concurrently, so a slightly older one may follow.
	g.Since = g.Since.Add(-overflowLookahead / 10)
	g.Until = g.Until.Add(overflowLookahead)
	if err := w.store.addGap(ctx, name, g, slices.ContainsFunc(stored, g.sameOrigin)); err != nil {
		return err
	}
	if len(stored) == 0 {
		w.store.logFull(name)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.full[name] = append(slices.DeleteFunc(slices.Clone(stored), g.sameOrigin), g)
	return nil
}

func (s Store) logFull(name string) {
	s.m.Logger().Warn().Str("subscription", name).Msg("the queue of a webhook endpoint is full: further events are refilled from the outbox later")
}

func (w *Writer) gapsOf(name string) (stored []Gap, full bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	stored, full = w.full[name]
	return stored, full
}

// refreshFullQueues updates the set of full queues, at most once per refreshInterval.
func (w *Writer) refreshFullQueues(ctx context.Context) {
	w.mu.Lock()
	due := time.Since(w.refreshedAt) >= refreshInterval
	if due {
		w.refreshedAt = time.Now()
		clear(w.unheld) // another process may have run the router
	}
	w.mu.Unlock()
	if !due {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, refreshInterval) // the event being written waits for this request
	defer cancel()
	depths, err := w.store.Depths(ctx, "*")
	if err != nil {
		return // the server still enforces its limits
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.full, func(name string, _ []Gap) bool { return depths.Waiting[name] <= depths.Limit/2 })
	for name, n := range depths.Waiting {
		if _, known := w.full[name]; !known && n >= depths.Limit {
			w.full[name] = nil
		}
	}
}
