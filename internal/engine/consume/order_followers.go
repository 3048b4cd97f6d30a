package consume

import (
	"context"
	"sync"
	"time"

	"jetmesh/internal/retry"
)

// To reach the events of other aggregates, an ordered subscription must keep pulling while the events of a slow or
// blocked aggregate pile up. It keeps at most prefetchBytes of the waiting messages' content in memory. It drops the
// content of the others, and reads it from the stream again in batches when needed.
const (
	maxReadAhead   = 256     // concurrent reloads of messages in one process
	readAheadBytes = 2 << 20 // bytes reloaded in one batch

	// An aggregate's queue is long if it holds longQueueBytes bytes or more. It is fast if fastQueueMessages of its
	// messages are handled within queueSampleTime.
	longQueueBytes    = prefetchBytes / 4
	fastQueueMessages = 40
	queueSampleTime   = 20 * time.Millisecond
	slowQueueRecheck  = 10 * queueSampleTime // time before a slow aggregate's speed is measured again
)

// admitLocked adds a message to its aggregate's queue, and keeps its content in memory if there is room.
func (o *order) admitLocked(h *orderedMsg) *aggregateQueue {
	ln := o.lanes.byKey[h.key]
	// Only a message that waits behind its aggregate or for a takeover may have to be unloaded here. Other messages
	// wait only for a handler slot, so the prefetch limit already bounds their memory.
	if ln != nil || o.takeover != nil {
		o.r.slots.prefetch.handled++ // a message queued behind its aggregate frees prefetch room, like a handled one
		ahead, blocked := 0, false
		if ln != nil && len(ln.queue) > 0 {
			ahead = len(ln.queue)
			blocked = ln.queue[0].heapIndex > 0
		}
		// The aggregate's messages are counted twice, in ahead and in lanes.loaded. This leaves half of the memory to
		// other aggregates.
		if blocked || ahead >= (prefetchBytes-o.lanes.loaded)/h.size {
			h.unload()
		}
	}
	if h.loaded && o.overBudgetLocked(h.size) {
		h.unload()
	}
	ln = o.lanes.add(h)
	if longest := o.lanes.longest; longest == nil || len(ln.queue) > len(longest.queue) {
		o.lanes.longest = ln
	}
	return ln
}

// awaitFastLane delays the next pull request while one aggregate's long queue drains quickly. Further messages of that
// aggregate would be unloaded, and reading them again takes longer than handling them.
func (o *order) awaitFastLane(ctx context.Context) {
	o.r.slots.mu.Lock()
	defer o.r.slots.mu.Unlock()
	ln := o.lanes.longest
	o.lanes.longest = nil
	for ln != nil && ln.current != nil && len(ln.queue) > longQueueBytes/ln.current.size && time.Since(o.slowQueueAt) > slowQueueRecheck {
		before := len(ln.queue)
		o.r.slots.mu.Unlock()
		err := retry.Sleep(ctx, queueSampleTime)
		o.r.slots.mu.Lock()
		if err != nil || before-len(ln.queue) < fastQueueMessages {
			o.slowQueueAt = time.Now()
		}
	}
}

// readAhead starts to reload the messages queued behind head from the stream, so that these reads overlap with the read
// of head. The returned function waits for them. Errors are ignored: a message that is still unloaded is read when its
// turn comes.
func (o *order) readAhead(ctx context.Context, head *orderedMsg) (wait func()) {
	var reading sync.WaitGroup
	o.r.slots.mu.Lock()
	defer o.r.slots.mu.Unlock()
	ln := o.lanes.byKey[head.key]
	failed := !head.due.IsZero() // an event that has failed may fail again, and keep the later ones waiting
	if ln == nil || failed || o.stream == nil || o.lanes.loaded > 2*prefetchBytes {
		return reading.Wait
	}
	bytes := 0
	for _, h := range ln.queue[:min(len(ln.queue), maxReadAhead)] {
		if h.loaded {
			continue
		}
		bytes += h.size
		if bytes > readAheadBytes || o.overBudgetLocked(bytes) || !o.r.pool.readingAhead.TryAcquire(1) {
			break
		}
		reading.Go(func() {
			defer o.r.pool.readingAhead.Release(1)
			if msg, _ := h.read(ctx); msg != nil {
				o.r.slots.mu.Lock()
				defer o.r.slots.mu.Unlock()
				h.reloadLocked(msg) // safe: no later message starts before head's delivery has called wait
			}
		})
	}
	return reading.Wait
}
