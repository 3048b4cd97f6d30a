package hookqueue

import (
	"context"
	"hash/maphash"
	"slices"
	"sort"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/hookstream"
	"jetmesh/internal/read"
	"jetmesh/internal/sibling"
	"jetmesh/mesh"
)

// A worker decides which event of one queue runs next. It lives while the queue holds events. Of those that wait it keeps
// only the sequence; a new worker finds them in the stream, and their times in the failure records.
type worker struct {
	r       *Runner
	name    string
	stop    context.CancelFunc
	wake    chan struct{}
	changed atomic.Bool // the handler has changed
	ended   chan queueResult

	next      uint64              // the stream was read below this sequence
	waiting   []queueEntry        // by due time
	followers map[uint64][]uint64 // of an ordered queue: the sequences behind each aggregate's unsettled event
	running   int
	bytes     int       // of the running payloads
	window    int       // requests at once: grows with each success and halves with each failure, so a hanging endpoint holds few
	quiet     time.Time // nothing starts before
}

const firstWindow = 4

// queueShare bounds the payloads that one queue holds, so that a hanging endpoint with batches of large events leaves memory to the others.
const queueShare = queueMemory / 32

type queueEntry struct {
	seq       uint64
	aggregate uint64 // a hash; 0 where the order does not matter
	due       time.Time
}

type queueResult struct {
	queueEntry
	sibling.QueueResult
	by    *Handler
	bytes int
}

var aggregateSeed = maphash.MakeSeed()

// run returns when the queue is empty or rests, or taking has ended; never while a delivery runs.
func (w *worker) run(taking, handlers context.Context) (empty bool) {
	defer func() {
		for w.running > 0 {
			w.settle(<-w.ended)
		}
	}()
	for taking.Err() == nil {
		if w.changed.Swap(false) {
			w.quiet = time.Time{}
		}
		h := w.r.handler(w.name)
		if h == nil {
			return false
		}
		w.window = min(w.window, h.Concurrency)
		last, wait := w.r.standing(w.name)
		wait = max(wait, time.Until(w.quiet))
		due := len(w.waiting) > 0 && !w.waiting[0].due.After(time.Now())
		switch {
		case w.running == 0 && len(w.waiting) == 0 && w.next > last:
			return true
		case wait > 0 || w.running >= w.window*h.Batch || w.bytes >= queueShare:
		case due || w.next <= last:
			if err := w.start(taking, handlers, h, due, last); err != nil && taking.Err() == nil {
				w.r.failed(err)
				w.quiet = time.Now().Add(time.Second)
			}
			continue
		case len(w.waiting) > 0:
			wait = max(time.Until(w.waiting[0].due), time.Millisecond)
		}
		var later <-chan time.Time
		if wait > 0 {
			later = time.After(wait)
		}
		select {
		case result := <-w.ended:
			w.settle(result)
		case <-w.wake:
		case <-later:
		case <-taking.Done():
		}
	}
	return false
}

// start reads the retry that is due, or else the next new event, and starts its delivery.
func (w *worker) start(taking, handlers context.Context, h *Handler, retry bool, last uint64) error {
	entry := queueEntry{seq: w.next}
	if retry {
		entry = w.waiting[0]
	}
	d := &delivery{r: w.r, Queued: sibling.Queued{Queue: w.name, MaxRetries: h.MaxRetries}, handler: h, readAt: time.Now(), reconnects: w.r.m.Conn().Stats().Reconnects}
	msg, memory, err := w.read(taking, entry.seq, requestMemory/int64(h.Batch))
	if err != nil {
		return err
	}
	if msg != nil {
		d.msg = msg
		d.Event, d.Malformed = mesh.ParseMessage(msg.Header, msg.Data)
	}
	run := msg != nil
	switch {
	case retry:
		w.waiting = w.waiting[1:]
		if run = run && msg.Sequence == entry.seq; !run { // another process has delivered it, or it was purged
			w.release(entry.aggregate)
		}
	case msg == nil:
		w.next = last + 1
	default:
		entry.seq, w.next = msg.Sequence, msg.Sequence+1
		if h.Ordered {
			entry.aggregate = maphash.Comparable(aggregateSeed, [2]string{d.Event.AggregateType, d.Event.AggregateID}) | 1
			run = w.lead(entry)
		}
	}
	if !run {
		w.r.memory.Release(memory)
		return nil
	}
	w.running++
	size := len(msg.Data)
	w.bytes += size
	go func() { // run waits for it
		outcome := d.run(taking, handlers)
		w.r.memory.Release(memory)
		w.ended <- queueResult{entry, outcome, h, size}
	}()
	return nil
}

// read returns the queue's first message from a sequence on, or nil, and the memory that was reserved for it. No payload is held while
// the worker waits for memory.
func (w *worker) read(ctx context.Context, from uint64, base int64) (*jetstream.RawStreamMsg, int64, error) {
	for reserved := base; ; {
		if err := w.r.memory.Acquire(ctx, reserved); err != nil {
			return nil, 0, err
		}
		msg, err := w.r.first(ctx, w.name, from)
		if msg == nil {
			w.r.memory.Release(reserved)
			return nil, 0, err
		}
		needed := max(reserved, base+int64(len(msg.Data)))
		if int64(len(msg.Data)) <= base/4 { // small enough to count as part of the request
			return msg, reserved, nil
		}
		if needed == reserved || w.r.memory.TryAcquire(needed-reserved) {
			return msg, needed, nil
		}
		w.r.memory.Release(reserved)
		reserved = needed
	}
}

// first asks the leader for a queue's first message from a sequence on; nil if there is none.
func (r *Runner) first(ctx context.Context, name string, from uint64) (msg *jetstream.RawStreamMsg, err error) {
	err = r.stream.Use(ctx, func(s jetstream.Stream) (err error) {
		msg, err = read.First(ctx, s, hookstream.Of(r.m.Names).QueueSubject(name), from)
		return err
	})
	return msg, err
}

// lead reports whether an event is the first unsettled one of its aggregate. If not, it is lined up.
func (w *worker) lead(e queueEntry) bool {
	if w.followers == nil {
		w.followers = map[uint64][]uint64{}
	}
	line, blocked := w.followers[e.aggregate]
	if blocked {
		line = append(line, e.seq)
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
	w.schedule(queueEntry{seq: line[0], aggregate: aggregate}, 0)
}

func (w *worker) schedule(e queueEntry, delay time.Duration) {
	e.due = time.Now().Add(delay)
	w.waiting = slices.Insert(w.waiting, sort.Search(len(w.waiting), func(i int) bool { return w.waiting[i].due.After(e.due) }), e)
}

func (w *worker) settle(r queueResult) {
	w.running--
	w.bytes -= r.bytes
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
