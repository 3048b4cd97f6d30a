package mesh

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"jetmesh/internal/kv"
)

// ErrQueueFull says that a queue, or the stream of all queues, has no room for an event.
var ErrQueueFull = errors.New("mesh: the queue of the webhook endpoint is full")

// Enqueue stores a copy of an event in a queue, or returns [ErrQueueFull]. The message id is <event>#<name><suffix>.
func (m *Mesh) Enqueue(ctx context.Context, name string, e Event, suffix string) error {
	e.Generation, e.Failures, e.LastAttempt = 0, 0, 0 // those count at another subscription
	err := m.publish(ctx, e.Message(m.Names.QueueSubject(name), e.ID+"#"+name+suffix))
	if streamFull(err) {
		return fmt.Errorf("%w: %w", ErrQueueFull, err)
	}
	return err
}

// A QueueGap is a span of time in which a queue was full. Its events are still in their outbox.
type QueueGap struct {
	Consumer string    `json:"consumer"`
	Source   string    `json:"source"` // the outbox
	Since    time.Time `json:"since"`
	Until    time.Time `json:"until"`
	After    int64     `json:"after,omitempty"`    // rows up to this number were refilled
	Refusals int       `json:"refusals,omitempty"` // of refills, by a full queue
}

func (g QueueGap) sameOrigin(o QueueGap) bool {
	return g.Consumer == o.Consumer && g.Source == o.Source
}

func (g QueueGap) covers(o QueueGap) bool {
	return g.sameOrigin(o) && !o.Since.Before(g.Since) && !o.Until.After(g.Until)
}

func queueGapsKey(name string) string { return "queue-gaps." + name }

// QueueGaps lists the open gaps of all queues that have some, the oldest first.
func (m *Mesh) QueueGaps(ctx context.Context) (map[string][]QueueGap, error) {
	gaps, err := kv.Under[[]QueueGap](ctx, m.checkpoints.Bucket, queueGapsKey(""))
	maps.DeleteFunc(gaps, func(_ string, list []QueueGap) bool { return len(list) == 0 })
	return gaps, err
}

// AddQueueGap stores a gap unless it is known.
func (m *Mesh) AddQueueGap(ctx context.Context, name string, g QueueGap) error {
	return m.addQueueGap(ctx, name, g, false)
}

// keptQueueGaps is the number of gaps from which a new one is joined to the latest. The events between the two are then sent twice.
const keptQueueGaps = 50

// addQueueGap extends the latest gap if the queue was full ever since, and no refill of that gap has begun.
func (m *Mesh) addQueueGap(ctx context.Context, name string, g QueueGap, fullSince bool) error {
	_, err := change(ctx, m.checkpoints, queueGapsKey(name), func(gaps *[]QueueGap, _ bool) bool {
		for i, old := range slices.Backward(*gaps) {
			if !old.sameOrigin(g) {
				continue
			}
			if old.After == 0 && (fullSince || !g.Since.After(old.Until)) || len(*gaps) >= keptQueueGaps {
				old.Since, old.After = minTime(g.Since, old.Since), 0
				if g.Until.After(old.Until) {
					old.Until = g.Until
				}
				(*gaps)[i] = old
				return true
			}
			break
		}
		*gaps = append(*gaps, g)
		return true
	})
	return err
}

// AdvanceQueueGap notes that a gap was refilled up to the row g.After, or wholly. Events added to the gap meanwhile remain to be refilled.
func (m *Mesh) AdvanceQueueGap(ctx context.Context, name string, g QueueGap, done bool) error {
	_, err := change(ctx, m.checkpoints, queueGapsKey(name), func(gaps *[]QueueGap, _ bool) bool {
		i := slices.IndexFunc(*gaps, func(old QueueGap) bool { return old.covers(g) && old.Since.Equal(g.Since) })
		if i < 0 {
			return false
		}
		var left []QueueGap
		if !done {
			left = append(left, g)
		}
		if added := (*gaps)[i]; added.Until.After(g.Until) {
			added.Since, added.After = g.Until, 0
			left = append(left, added)
		}
		*gaps = slices.Replace(*gaps, i, i+1, left...)
		return true
	})
	return err
}

// A QueueWriter stores events in queues. An event for which a queue has no room becomes part of a
// [QueueGap], so that an unreachable endpoint holds up no other. It is safe for concurrent use.
type QueueWriter struct {
	m      *Mesh
	noting sync.Mutex // one gap is stored at a time, which then covers the events that waited

	mu       sync.Mutex
	full     map[string][]QueueGap // queues that take nothing until they are half empty, with the gaps stored last
	measured time.Time
}

// NewQueueWriter needs a connection of the webhook role.
func NewQueueWriter(m *Mesh) *QueueWriter { return &QueueWriter{m: m, full: map[string][]QueueGap{}} }

const (
	measureEvery = 2 * time.Second
	gapAhead     = 2 * time.Second // a gap reaches this far beyond its event, so that not every event has to store it
)

// Write stores a copy of an event, or the gap that it leaves. The event was first published between since and until.
func (w *QueueWriter) Write(ctx context.Context, name string, e Event, since, until time.Time) error {
	w.measure(ctx)
	g := QueueGap{Consumer: e.Consumer, Source: e.Source, Since: since, Until: until}
	if _, full := w.gapsOf(name); !full {
		if err := w.m.Enqueue(ctx, name, e, ""); !errors.Is(err, ErrQueueFull) {
			return err
		}
	}
	w.noting.Lock()
	defer w.noting.Unlock()
	stored, _ := w.gapsOf(name)
	if slices.ContainsFunc(stored, func(old QueueGap) bool { return old.covers(g) }) {
		return nil
	}
	g.Since, g.Until = since.Add(-gapAhead/10), until.Add(gapAhead) // events are routed side by side, so a slightly older one may follow
	if err := w.m.addQueueGap(ctx, name, g, slices.ContainsFunc(stored, g.sameOrigin)); err != nil {
		return err
	}
	if len(stored) == 0 {
		w.m.log.Warn().Str("subscription", name).Msg("the queue of a webhook endpoint is full: further events are refilled from the outbox later")
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.full[name] = append(slices.DeleteFunc(slices.Clone(stored), g.sameOrigin), g)
	return nil
}

func (w *QueueWriter) gapsOf(name string) (stored []QueueGap, full bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	stored, full = w.full[name]
	return stored, full
}

// measure finds out, now and then, which queues are full.
func (w *QueueWriter) measure(ctx context.Context) {
	w.mu.Lock()
	due := time.Since(w.measured) >= measureEvery
	if due {
		w.measured = time.Now()
	}
	w.mu.Unlock()
	if !due {
		return
	}
	depths, err := w.m.QueueDepths(ctx, "*")
	if err != nil {
		return // the server still enforces its limits
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.full, func(name string, _ []QueueGap) bool { return depths.Waiting[name] <= depths.Limit/2 })
	for name, n := range depths.Waiting {
		if _, known := w.full[name]; !known && n >= depths.Limit {
			w.full[name] = nil
		}
	}
}
