package hookqueue

import (
	"context"
	"math"
	"time"
)

// A readAhead reads the next events of a queue in parallel, so that a delivery does not wait for a round trip to NATS.
//
// Each entry is the leader's answer to the question that the worker would ask anyway: which is the queue's first message from this
// sequence on? So a wrong guess costs time, and never changes the order. Only the worker's goroutine calls its methods.
type readAhead struct {
	r         *Runner
	queue     string
	entries   map[uint64]*reading // by the sequence that was asked for
	bytes     int64
	expiredAt time.Time

	recent  float64 // events taken lately: each fades with its age
	takenAt time.Time
	taken   int // since the last plan
}

const (
	freshFor = 2 * time.Second // an older copy is read again: the event may have been erased or replayed since
	maxAhead = 256             // events in each of a worker's two lists, see [worker.upcoming]

	// The limits of a process. One queue may use queueShare of the memory.
	aheadMemory, aheadRequests = 32 << 20, 512
	entryOverhead              = 2 << 10
)

// A position is where an event is expected in the stream.
type position struct {
	seq  uint64
	size int // of the payload
}

type reading struct {
	memory int64
	done   chan struct{} // closed when the fields below are set
	copy   *eventCopy    // nil after a fault, or if there was no message
	ended  time.Time
}

func (e *reading) pending() bool {
	select {
	case <-e.done:
		return false
	default:
		return true
	}
}

func (e *reading) stale() bool { return !e.pending() && time.Since(e.ended) > freshFor }

// depth is the number of events that the worker is likely to take within a second.
func (a *readAhead) depth() int { return min(1+int(2*a.pace()), maxAhead) }

func (a *readAhead) pace() float64 { return a.recent * math.Exp(-2*time.Since(a.takenAt).Seconds()) }

// expect raises the pace as if some events had just been taken, so that a backlog starts at speed.
func (a *readAhead) expect(events int) { a.recent, a.takenAt = a.pace()+float64(events), time.Now() }

// prepare makes sure that a sequence is being read, with those that upcoming expects after it. It returns a channel to wait for,
// or nil if [readAhead.take] can be called.
func (a *readAhead) prepare(ctx context.Context, from uint64, upcoming func(depth int) []position) <-chan struct{} {
	if e, depth := a.entries[from], a.depth(); e == nil || e.stale() || 4*a.taken >= depth {
		a.plan(ctx, upcoming(depth))
	}
	if e := a.entries[from]; e != nil && e.pending() {
		return e.done
	}
	return nil
}

// plan starts the missing reads of a list, as far as there is memory. Entries that are not on the list make room.
func (a *readAhead) plan(ctx context.Context, list []position) {
	a.taken = 0
	a.expire()
	tidied := false
	for _, p := range list {
		if a.entries[p.seq] != nil {
			continue
		}
		e := a.add(p)
		if e == nil && !tidied {
			tidied = true
			a.keepOnly(list)
			e = a.add(p)
		}
		if e == nil {
			return
		}
		go func() { // close waits for it
			defer close(e.done)
			e.copy, e.ended = a.r.readEarly(ctx, a.queue, p.seq), time.Now()
		}()
	}
}

// add returns nil if there is no memory for the entry.
func (a *readAhead) add(p position) *reading {
	memory := int64(p.size + entryOverhead)
	if a.bytes+memory > queueShare || !a.r.aheadMemory.TryAcquire(memory) {
		return nil
	}
	if a.entries == nil {
		a.entries = map[uint64]*reading{}
	}
	e := &reading{memory: memory, done: make(chan struct{})}
	a.entries[p.seq] = e
	a.bytes += memory
	return e
}

// take returns nil if the worker has to read the event itself.
func (a *readAhead) take(from uint64) *eventCopy {
	a.expect(1)
	a.taken++
	e := a.entries[from]
	if e == nil || e.pending() {
		return nil
	}
	if a.drop(from); e.stale() {
		return nil
	}
	return e.copy
}

// keep holds an event that has to wait for its aggregate, if there is room.
func (a *readAhead) keep(c *eventCopy) {
	if a.entries[c.msg.Sequence] != nil || 2*a.bytes > queueShare { // the other half is for planned reads
		return
	}
	if e := a.add(position{c.msg.Sequence, len(c.msg.Data)}); e != nil {
		e.copy, e.ended = c, c.readAt
		close(e.done)
	}
}

func (a *readAhead) drop(seq uint64) {
	memory := a.entries[seq].memory
	delete(a.entries, seq)
	a.bytes -= memory
	a.r.aheadMemory.Release(memory)
}

func (a *readAhead) keepOnly(list []position) {
	wanted := make(map[uint64]bool, len(list))
	for _, p := range list {
		wanted[p.seq] = true
	}
	for seq, e := range a.entries {
		if !wanted[seq] && !e.pending() {
			a.drop(seq)
		}
	}
}

func (a *readAhead) expire() {
	a.expiredAt = time.Now()
	for seq, e := range a.entries {
		if e.stale() {
			a.drop(seq)
		}
	}
}

// close waits for the reads and frees their memory.
func (a *readAhead) close() {
	for seq, e := range a.entries {
		<-e.done
		a.drop(seq)
	}
}
