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
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/retry"
	"jetmesh/internal/slowlock"
	"jetmesh/mesh"
)

// A Writer stores events in queues. If a queue is full, the Writer records a [Gap] instead, so that an unreachable
// endpoint does not delay the others. It is safe for concurrent use.
type Writer struct {
	store  Store
	expect func(queue, msgID string, e mesh.Event) // see [Runner.Writer]
	gapMu  slowlock.Mutex                          // serializes gap writes, so that one write covers the events that waited for the lock

	mu          sync.Mutex
	full        map[string][]Gap     // periods of overflow by queue; kept until the queue is half empty
	unheld      map[overflowKey]bool // no gap holds their events; replaced whenever that may have changed
	depths      Depths
	refreshedAt time.Time
	uncounted   map[overflowKey]int // overflowed events not yet counted in their Gap
	marked      map[string]bool     // the outboxes that markSender has marked
}

// An overflowKey identifies the events of one consumer and one outbox in one queue.
type overflowKey struct{ queue, consumer, source string }

// NewWriter returns a Writer. The mesh's NATS user needs the webhook role.
func NewWriter(m *mesh.Mesh) *Writer {
	return &Writer{store: Of(m), expect: func(string, string, mesh.Event) {}, full: map[string][]Gap{}, unheld: map[overflowKey]bool{}, uncounted: map[overflowKey]int{}, marked: map[string]bool{}}
}

const (
	refreshInterval   = 2 * time.Second
	overflowLookahead = 2 * time.Second  // a Gap extends this far past its event, so that later overflow needs no write
	closingTime       = 15 * time.Second // a refill that is this close to the present may make the router wait
)

// ErrGapCloses means that an event of an ordered queue must be written again in a moment. A gap that took every new event
// would never close.
var ErrGapCloses = errors.New("mesh: an ordered webhook endpoint gets the last events of a refill first")

// Write stores a copy of an event in the named queue. It records a gap instead if the queue is full, or if it is ordered
// and has yet to get the events that found it full. The event was first published between since and until.
func (w *Writer) Write(ctx context.Context, name string, ordered bool, e mesh.Event, since, until time.Time) (err error) {
	w.refreshFullQueues(ctx)
	w.markSender(e.Source)
	g := Gap{Consumer: e.Consumer, Source: e.Source, Since: since, Until: until, Holds: ordered}
	_, full := w.gapsOf(name)
	held := false
	if ordered && !full {
		if held, err = w.joinGap(ctx, name, g); err != nil {
			return err
		}
	}
	if !full && !held {
		w.expect(name, wire.QueuedID(e.ID, name, ""), e)
		if err := w.store.Enqueue(ctx, name, e, ""); !errors.Is(err, ErrFull) {
			return err
		}
	}
	if !held {
		if err := w.ensureGap(ctx, name, g); err != nil {
			return err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.uncounted[overflowKey{name, g.Consumer, g.Source}]++
	return nil
}

// joinGap adds an event's period g to the stored gaps, if one of them holds the later events.
func (w *Writer) joinGap(ctx context.Context, name string, g Gap) (held bool, err error) {
	key := overflowKey{name, g.Consumer, g.Source}
	w.mu.Lock()
	unheld, known, halfEmpty := w.unheld, w.unheld[key], w.depths.Waiting[name] <= w.depths.Limit/2
	w.mu.Unlock()
	if known {
		return false, nil
	}
	var gaps []Gap
	if _, _, err := w.store.floors.Load(ctx, floors.QueueGaps.Key(name), &gaps); err != nil {
		return false, err
	}
	gaps = slices.DeleteFunc(gaps, func(old Gap) bool { return !old.Holds || !old.sameOrigin(g) })
	switch {
	case len(gaps) == 0:
		w.mu.Lock()
		defer w.mu.Unlock()
		unheld[key] = true
		return false, nil
	case slices.ContainsFunc(gaps, func(old Gap) bool { return old.covers(g) }):
		return true, nil
	case halfEmpty && w.store.m.Now().Sub(gaps[0].Since) < closingTime:
		return true, ErrGapCloses
	}
	g.Until = g.Until.Add(overflowLookahead)
	return true, w.store.addGap(ctx, name, g, true)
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
		w.store.m.Logger().Warn().Str("subscription", name).Msg("the queue of a webhook endpoint is full: further events are refilled from the outbox later")
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unheld = map[overflowKey]bool{}
	w.full[name] = append(slices.DeleteFunc(slices.Clone(stored), g.sameOrigin), g)
	return nil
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
		w.unheld = map[overflowKey]bool{} // another process may have run the router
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
	w.depths = depths
	maps.DeleteFunc(w.full, func(name string, _ []Gap) bool { return depths.Waiting[name] <= depths.Limit/2 })
	for name, n := range depths.Waiting {
		if _, known := w.full[name]; !known && n >= depths.Limit {
			w.full[name] = nil
		}
	}
}
