package hookqueue

import (
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"jetmesh/internal/engine/consume"
)

// A worker decides which event of one queue runs next. It exists only while the queue holds events. For a waiting event
// it keeps only the position in memory. A new worker finds such events in the stream, and their retry times in the
// failure records.
type worker struct {
	r              *Runner
	name           string
	stop           context.CancelFunc
	wake           chan struct{}
	handlerChanged atomic.Bool // set by Runner.Wake
	results        chan queueResult
	removed        chan int // receives the payload size of each deleted copy

	announced []announcement // from the runner; guarded by its mutex

	next        uint64                // every event below this sequence was read
	checkedUpTo uint64                // the leader had no further event up to this sequence
	hints       []position            // positions of the events at or after next
	unhinted    int                   // events read whose position was not known in advance
	waiting     []queueEntry          // scheduled events, sorted by due time
	blocked     map[uint64][]position // ordered queues only: events blocked behind each aggregate's unsettled event
	active      map[uint64]bool       // the aggregates that have a running delivery
	ahead       readAhead
	running     int
	removing    int       // settled events whose copies are being deleted
	bytes       int       // payload bytes of the events being delivered or deleted
	window      int       // concurrent requests: +1 per success, halved per failure, so a hung endpoint gets few
	notBefore   time.Time // no delivery starts before this time
}

func newWorker(r *Runner, name string, stop context.CancelFunc) *worker {
	return &worker{
		r: r, name: name, stop: stop, wake: make(chan struct{}, 1), results: make(chan queueResult), removed: make(chan int),
		next: 1, window: initialConcurrency, blocked: map[uint64][]position{}, active: map[uint64]bool{}, ahead: readAhead{r: r, queue: name},
	}
}

// maxPendingDeletes bounds the events that a crash would send again because their copies are not deleted yet.
const maxPendingDeletes = 256

const initialConcurrency = 4

// maxQueueBytes bounds the payload bytes that one queue holds in memory, so that a hung endpoint with batches of large
// events leaves memory for the other queues.
const maxQueueBytes = maxDeliveryMemory / 32

type queueEntry struct {
	position
	aggregate uint64 // hash of the aggregate; 0 in an unordered queue
	due       time.Time
}

type queueResult struct {
	queueEntry
	consume.QueueResult
	handler *Handler
}

// A tenure is the time for which a queue has one handler. Its end releases the deliveries that still wait in that
// handler, so that they start again with the new settings.
type tenure struct {
	handler   *Handler
	accepting context.Context
	end       context.CancelFunc
}

func newTenure(ctx context.Context, h *Handler) tenure {
	accepting, end := context.WithCancel(ctx)
	return tenure{h, accepting, end}
}

var aggregateSeed = maphash.MakeSeed()

// mayHaveUnread reports whether the stream may hold unread events of the queue, given its latest sequence.
func (w *worker) mayHaveUnread(last uint64) bool { return last >= w.next && last > w.checkedUpTo }

// run delivers events until the queue is empty, has no handler, or accepting ends. It waits for its deliveries and
// deletions before it returns.
func (w *worker) run(accepting, handlers context.Context) (empty bool) {
	reading, stopReading := context.WithCancel(accepting)
	current := newTenure(reading, nil)
	defer func() {
		stopReading()
		w.ahead.close()
		for w.running+w.removing > 0 {
			select {
			case result := <-w.results:
				w.settle(result)
			case size := <-w.removed:
				w.settleRemoval(size)
			}
		}
	}()
	for accepting.Err() == nil {
		w.settleEnded()
		if w.handlerChanged.Swap(false) {
			w.notBefore = time.Time{}
		}
		h := w.r.handler(w.name)
		if h == nil {
			return false
		}
		if h != current.handler {
			current.end()
			current = newTenure(reading, h)
		}
		w.window = min(w.window, h.Concurrency)
		last, wait := w.r.queueState(w.name)
		w.takeAnnounced()
		wait = max(wait, time.Until(w.notBefore))
		due := len(w.waiting) > 0 && !w.waiting[0].due.After(time.Now())
		var read <-chan struct{}
		switch {
		case w.running+w.removing+len(w.waiting) == 0 && !w.mayHaveUnread(last):
			return true
		case wait > 0 || w.running >= w.window*h.Batch || w.bytes >= maxQueueBytes || w.removing >= maxPendingDeletes:
		case due || w.mayHaveUnread(last):
			from := w.next
			if due {
				from = w.waiting[0].seq
			} else {
				w.skim(reading, last)
			}
			read = w.ahead.prepare(reading, from, w.upcoming)
			if read == nil {
				w.backOff(accepting, w.start(current.accepting, handlers, h, due, last))
				continue
			}
		case len(w.waiting) > 0:
			wait = max(time.Until(w.waiting[0].due), time.Millisecond)
		}
		w.sleep(accepting, wait, read)
	}
	return false
}

// sleep blocks until the worker has something to do, or at most for wait if that is positive.
func (w *worker) sleep(accepting context.Context, wait time.Duration, read <-chan struct{}) {
	if time.Since(w.ahead.expiredAt) >= maxCopyAge { // a waiting queue frees its read-ahead memory for other queues
		w.ahead.expire()
	}
	if len(w.ahead.entries) > 0 && (wait <= 0 || wait > maxCopyAge) {
		wait = maxCopyAge
	}
	var later <-chan time.Time
	if wait > 0 {
		later = time.After(wait)
	}
	select {
	case result := <-w.results:
		w.settle(result)
	case size := <-w.removed:
		w.settleRemoval(size)
	case <-later:
	case <-read:
	case <-w.wake:
	case <-accepting.Done():
	}
}

func (w *worker) backOff(accepting context.Context, err error) {
	switch {
	case errors.Is(err, errLeaderBehind):
		w.notBefore = time.Now().Add(100 * time.Millisecond)
	case err != nil && accepting.Err() == nil:
		w.r.logError(err)
		w.notBefore = time.Now().Add(time.Second)
	}
}

// start reads the first scheduled event if it is due, or else the next new event, and starts its delivery.
func (w *worker) start(accepting, handlers context.Context, h *Handler, due bool, last uint64) error {
	entry, known := queueEntry{position: position{seq: w.next}}, last
	if due {
		entry = w.waiting[0]
		known = entry.seq
	}
	c, memory, err := w.read(accepting, entry.seq, known, requestMemory/int64(h.Batch))
	if err != nil {
		return err
	}
	run := c != nil
	switch {
	case due:
		w.waiting = w.waiting[1:]
		run = run && c.msg.Sequence == entry.seq
		if !run { // another process delivered the event, or it was purged
			w.release(entry.aggregate)
		}
	case c == nil:
		w.checkedUpTo = last // w.next is not advanced, so that no event can be skipped
	default:
		entry.position = position{c.msg.Sequence, len(c.msg.Data)}
		w.advance(entry.seq)
		if h.Ordered {
			entry.aggregate = maphash.Comparable(aggregateSeed, [2]string{c.event.AggregateType, c.event.AggregateID}) | 1
			run = w.leadOrBlock(entry)
			if !run {
				w.ahead.keep(entry.seq, c)
			}
		}
	}
	if !run {
		w.r.memory.Release(memory)
		return nil
	}
	w.running++
	w.bytes += entry.size
	w.active[entry.aggregate] = true
	go func() { // worker.run waits for this goroutine
		result := queueResult{entry, w.r.deliver(accepting, handlers, w.name, h, c), h}
		if !result.Done {
			w.r.memory.Release(memory)
			w.results <- result
			return
		}
		payload := min(memory, int64(entry.size))
		w.r.memory.Release(memory - payload)
		var deleting sync.WaitGroup // delete concurrently: the worker may be blocked on this memory and not receiving results
		deleting.Go(func() { w.r.remove(handlers, w.name, c); w.r.memory.Release(payload) })
		// Delete first, or later events could be deleted before this one, and a crash would resend it after them.
		if h.Ordered && !w.r.isFresh(c) {
			deleting.Wait()
		}
		w.results <- result // the aggregate's next event normally does not wait for the deletion
		deleting.Wait()
		w.removed <- entry.size
	}()
	return nil
}

// read returns the queue's first message at or after sequence from, or nil, and the amount of memory reserved for it.
// The worker holds no payload while it waits for memory.
func (w *worker) read(ctx context.Context, from, known uint64, base int64) (*eventCopy, int64, error) {
	memoryOf := func(c *eventCopy) int64 {
		if size := int64(len(c.msg.Data)); size > base/4 { // a small payload counts as part of the request
			return base + size
		}
		return base
	}
	if c := w.ahead.take(from); c != nil && w.r.memory.TryAcquire(memoryOf(c)) {
		return c, memoryOf(c), nil
	}
	for reserved := base; ; {
		if !w.r.memory.TryAcquire(reserved) {
			w.ahead.close()
			if err := w.r.memory.Acquire(ctx, reserved); err != nil {
				return nil, 0, err
			}
		}
		c, err := w.r.readFirstConfirmed(ctx, w.name, from, known)
		if c == nil {
			w.r.memory.Release(reserved)
			return nil, 0, err
		}
		needed := max(reserved, memoryOf(c))
		if needed == reserved || w.r.memory.TryAcquire(needed-reserved) {
			return c, needed, nil
		}
		w.r.memory.Release(reserved)
		reserved = needed
	}
}

// leadOrBlock reports whether e is the first unsettled event of its aggregate. If not, it queues e behind the earlier
// events.
func (w *worker) leadOrBlock(e queueEntry) bool {
	line, blocked := w.blocked[e.aggregate]
	if blocked {
		line = append(line, e.position)
	}
	w.blocked[e.aggregate] = line
	return !blocked
}

// release lets the next event of an aggregate run.
func (w *worker) release(aggregate uint64) {
	line := w.blocked[aggregate]
	if len(line) == 0 {
		delete(w.blocked, aggregate)
		return
	}
	w.blocked[aggregate] = line[1:]
	w.schedule(queueEntry{position: line[0], aggregate: aggregate}, 0)
}

func (w *worker) schedule(e queueEntry, delay time.Duration) {
	e.due = time.Now().Add(delay)
	w.waiting = slices.Insert(w.waiting, sort.Search(len(w.waiting), func(i int) bool { return w.waiting[i].due.After(e.due) }), e)
}

// settleEnded processes the results that are ready without blocking, so that a long run of reads delays no aggregate.
func (w *worker) settleEnded() {
	for {
		select {
		case result := <-w.results:
			w.settle(result)
		case size := <-w.removed:
			w.settleRemoval(size)
		default:
			return
		}
	}
}

func (w *worker) settleRemoval(size int) {
	w.removing--
	w.bytes -= size
}

func (w *worker) settle(r queueResult) {
	w.running--
	delete(w.active, r.aggregate)
	if r.Done {
		w.removing++
	} else {
		w.bytes -= r.size
	}
	if r.Failed {
		w.window = max(w.window/2, 2) // at least two, so that one event that always hangs does not block the others
	} else if r.Done {
		w.window++
	}
	switch {
	case r.Done:
		w.release(r.aggregate)
	case r.Postponed:
		if r.handler == w.r.handler(w.name) { // a new handler may no longer want to postpone
			w.notBefore = time.Now().Add(min(r.Delay, maxPostpone))
		}
		w.schedule(r.queueEntry, 0)
	default:
		w.schedule(r.queueEntry, r.Delay)
	}
}

// maxPostpone is the longest time that a postponed queue waits before it calls its handler again.
const maxPostpone = time.Minute
