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

	"jetmesh/internal/engine/sibling"
)

// A worker decides which event of one queue runs next. It lives while the queue holds events. Of those that wait it keeps
// only the position; a new worker finds them in the stream, and their times in the failure records.
type worker struct {
	r       *Runner
	name    string
	stop    context.CancelFunc
	wake    chan struct{}
	changed atomic.Bool // the handler has changed
	ended   chan queueResult
	removed chan int // the size of each copy that was deleted

	announced []position // by the runner's follower; the runner's mutex guards it

	next      uint64                // every event below this sequence was read
	checked   uint64                // the leader had no further event up to this sequence
	hints     []position            // of events from next on
	unhinted  int                   // events that were found without a hint
	waiting   []queueEntry          // by due time
	followers map[uint64][]position // of an ordered queue: the events behind each aggregate's unsettled one
	active    map[uint64]bool       // the aggregates that have a running delivery
	ahead     readAhead
	running   int
	removing  int       // settled events whose copies are being deleted
	bytes     int       // of the payloads that are running or being deleted
	window    int       // requests at once: grows with each success and halves with each failure, so a hanging endpoint holds few
	quiet     time.Time // nothing starts before
}

func newWorker(r *Runner, name string, stop context.CancelFunc) *worker {
	return &worker{
		r: r, name: name, stop: stop, wake: make(chan struct{}, 1), ended: make(chan queueResult), removed: make(chan int),
		next: 1, window: firstWindow, followers: map[uint64][]position{}, active: map[uint64]bool{}, ahead: readAhead{r: r, queue: name},
	}
}

// maxRemoving bounds the events that a crash would send again because their copies are not deleted yet.
const maxRemoving = 256

const firstWindow = 4

// queueShare bounds the payloads that one queue holds, so that a hanging endpoint with batches of large events leaves memory to the others.
const queueShare = queueMemory / 32

type queueEntry struct {
	position
	aggregate uint64 // a hash; 0 where the order does not matter
	due       time.Time
}

type queueResult struct {
	queueEntry
	sibling.QueueResult
	by *Handler
}

var aggregateSeed = maphash.MakeSeed()

// unread reports whether the stream may hold new events of the queue up to a sequence.
func (w *worker) unread(last uint64) bool { return last >= w.next && last > w.checked }

// run returns when the queue is empty or rests, or taking has ended; never before its deliveries and deletions have ended.
func (w *worker) run(taking, handlers context.Context) (empty bool) {
	reading, stopReading := context.WithCancel(taking)
	defer func() {
		stopReading()
		w.ahead.close()
		for w.running+w.removing > 0 {
			select {
			case result := <-w.ended:
				w.settle(result)
			case size := <-w.removed:
				w.settleRemoval(size)
			}
		}
	}()
	for taking.Err() == nil {
		w.settleEnded()
		if w.changed.Swap(false) {
			w.quiet = time.Time{}
		}
		h := w.r.handler(w.name)
		if h == nil {
			return false
		}
		w.window = min(w.window, h.Concurrency)
		last, wait := w.r.standing(w.name)
		w.addHints(w.r.takeAnnounced(w))
		wait = max(wait, time.Until(w.quiet))
		due := len(w.waiting) > 0 && !w.waiting[0].due.After(time.Now())
		var read <-chan struct{}
		switch {
		case w.running+w.removing+len(w.waiting) == 0 && !w.unread(last):
			return true
		case wait > 0 || w.running >= w.window*h.Batch || w.bytes >= queueShare || w.removing >= maxRemoving:
		case due || w.unread(last):
			from := w.next
			if due {
				from = w.waiting[0].seq
			} else {
				w.skim(reading, last)
			}
			if read = w.ahead.prepare(reading, from, w.upcoming); read == nil {
				w.backOff(taking, w.start(taking, handlers, h, due, last))
				continue
			}
		case len(w.waiting) > 0:
			wait = max(time.Until(w.waiting[0].due), time.Millisecond)
		}
		w.sleep(taking, wait, read)
	}
	return false
}

// sleep returns when something has changed, or after wait if that is positive.
func (w *worker) sleep(taking context.Context, wait time.Duration, read <-chan struct{}) {
	if time.Since(w.ahead.expiredAt) >= freshFor { // a queue that waits leaves the memory to others
		w.ahead.expire()
	}
	if len(w.ahead.entries) > 0 && (wait <= 0 || wait > freshFor) {
		wait = freshFor
	}
	var later <-chan time.Time
	if wait > 0 {
		later = time.After(wait)
	}
	select {
	case result := <-w.ended:
		w.settle(result)
	case size := <-w.removed:
		w.settleRemoval(size)
	case <-later:
	case <-read:
	case <-w.wake:
	case <-taking.Done():
	}
}

func (w *worker) backOff(taking context.Context, err error) {
	switch {
	case errors.Is(err, errLeaderBehind):
		w.quiet = time.Now().Add(100 * time.Millisecond)
	case err != nil && taking.Err() == nil:
		w.r.failed(err)
		w.quiet = time.Now().Add(time.Second)
	}
}

// start takes the known event that is due, or else the next new one, and starts its delivery.
func (w *worker) start(taking, handlers context.Context, h *Handler, due bool, last uint64) error {
	entry, known := queueEntry{position: position{seq: w.next}}, last
	if due {
		entry = w.waiting[0]
		known = entry.seq
	}
	c, memory, err := w.read(taking, entry.seq, known, requestMemory/int64(h.Batch))
	if err != nil {
		return err
	}
	run := c != nil
	switch {
	case due:
		w.waiting = w.waiting[1:]
		if run = run && c.msg.Sequence == entry.seq; !run { // another process has delivered it, or it was purged
			w.release(entry.aggregate)
		}
	case c == nil:
		w.checked = last // next stays, so that no event can be passed over
	default:
		entry.position = position{c.msg.Sequence, len(c.msg.Data)}
		w.advance(entry.seq)
		if h.Ordered {
			entry.aggregate = maphash.Comparable(aggregateSeed, [2]string{c.event.AggregateType, c.event.AggregateID}) | 1
			if run = w.lead(entry); !run {
				w.ahead.keep(c)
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
	go func() { // run waits for it
		result := queueResult{entry, w.r.deliver(taking, handlers, w.name, h, c), h}
		if !result.Done {
			w.r.memory.Release(memory)
			w.ended <- result
			return
		}
		payload := min(memory, int64(entry.size))
		w.r.memory.Release(memory - payload)
		var deleting sync.WaitGroup // the worker may be waiting for this memory, and take no result meanwhile
		deleting.Go(func() { w.r.remove(handlers, w.name, c); w.r.memory.Release(payload) })
		if h.Ordered && !w.r.justRead(c) { // its followers would be deleted first, and a crash would send it again after them
			deleting.Wait()
		}
		w.ended <- result // as a rule, the aggregate's next event does not wait for the deletion
		deleting.Wait()
		w.removed <- entry.size
	}()
	return nil
}

// read returns the queue's first message from a sequence on, or nil, and the memory that was reserved for it. No payload is held while
// the worker waits for memory.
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
		c, err := w.r.firstUpTo(ctx, w.name, from, known)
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

// lead reports whether an event is the first unsettled one of its aggregate. If not, it is lined up.
func (w *worker) lead(e queueEntry) bool {
	line, blocked := w.followers[e.aggregate]
	if blocked {
		line = append(line, e.position)
	}
	w.followers[e.aggregate] = line
	return !blocked
}

// release lets the next event of an aggregate run.
func (w *worker) release(aggregate uint64) {
	line := w.followers[aggregate]
	if len(line) == 0 {
		delete(w.followers, aggregate)
		return
	}
	w.followers[aggregate] = line[1:]
	w.schedule(queueEntry{position: line[0], aggregate: aggregate}, 0)
}

func (w *worker) schedule(e queueEntry, delay time.Duration) {
	e.due = time.Now().Add(delay)
	w.waiting = slices.Insert(w.waiting, sort.Search(len(w.waiting), func(i int) bool { return w.waiting[i].due.After(e.due) }), e)
}

// settleEnded takes the results that are ready, so that a long run of reads holds up no aggregate.
func (w *worker) settleEnded() {
	for {
		select {
		case result := <-w.ended:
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
		w.window = max(w.window/2, 2) // two, so that one event that always hangs does not block the others
	} else if r.Done {
		w.window++
	}
	switch {
	case r.Done:
		w.release(r.aggregate)
	case r.Postponed:
		if r.by == w.r.handler(w.name) { // else the reason may be gone
			w.quiet = time.Now().Add(min(r.Delay, longestQuiet))
		}
		w.schedule(r.queueEntry, 0)
	default:
		w.schedule(r.queueEntry, r.Delay)
	}
}

// longestQuiet is how soon a postponed queue asks its handler again.
const longestQuiet = time.Minute
