package hookqueue

import (
	"context"
	"math"
	"time"
)

// A readAhead reads the next events of a queue in parallel, so that a delivery does not wait for a round trip to NATS.
//
// Each entry holds the result of a read that the worker would make anyway: the queue's first message at or after a
// sequence. A wrong guess therefore costs time, but never changes the order. Only the worker's goroutine calls the
// methods.
type readAhead struct {
	r         *Runner
	queue     string
	entries   map[uint64]*prefetchEntry // reads that have started, by requested sequence
	bytes     int64
	expiredAt time.Time
	records   recordProbe

	recent  float64 // count of events taken, decaying exponentially since takenAt
	takenAt time.Time
	taken   int // events taken since the last call of plan
}

const (
	maxCopyAge         = 2 * time.Second // an older copy is reread: the event may have been erased or replayed
	maxReadAheadEvents = 256             // the most waiting events, and the most new events, to read ahead

	// These limits apply to the whole process. One queue may use maxQueueBytes of the memory.
	maxPrefetchMemory, maxPrefetchRequests = 32 << 20, 512
	entryOverhead                          = 2 << 10
)

// A position is the expected stream sequence and size of an event.
type position struct {
	seq  uint64
	size int // payload bytes
}

type prefetchEntry struct {
	memory int64
	done   chan struct{} // closed when the read has finished
	copy   *eventCopy    // nil after an error, or if there was no message
	readAt time.Time
}

func (e *prefetchEntry) pending() bool {
	select {
	case <-e.done:
		return false
	default:
		return true
	}
}

func (e *prefetchEntry) stale() bool { return !e.pending() && time.Since(e.readAt) > maxCopyAge }

// depth is the number of events that the worker is likely to take within a second.
func (a *readAhead) depth() int { return min(1+int(2*a.rate()), maxReadAheadEvents) }

func (a *readAhead) rate() float64 { return a.recent * math.Exp(-2*time.Since(a.takenAt).Seconds()) }

// expect raises the rate as if that many events had just been taken, so that a backlog starts with a deep read-ahead.
func (a *readAhead) expect(events int) {
	a.recent = a.rate() + float64(events)
	a.takenAt = time.Now()
}

// prepare starts the reads for sequence from and for the positions that upcoming predicts. It returns a channel to wait
// on, or nil if [readAhead.take] can be called now.
func (a *readAhead) prepare(ctx context.Context, from uint64, upcoming func(depth int) []position) <-chan struct{} {
	if e, depth := a.entries[from], a.depth(); e == nil || e.stale() || 4*a.taken >= depth {
		a.plan(ctx, upcoming(depth))
	}
	if e := a.entries[from]; e != nil && e.pending() {
		return e.done
	}
	return nil
}

// plan starts a read for each position that has none, as far as memory allows. When memory runs out, it evicts the
// entries that are not in list.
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
		go func() { // readAhead.close waits for this goroutine
			defer close(e.done)
			e.copy = a.r.prefetch(ctx, a.queue, p.seq, &a.records)
			e.readAt = time.Now()
		}()
	}
}

// add reserves memory for a position and creates its entry. It returns nil if there is not enough memory.
func (a *readAhead) add(p position) *prefetchEntry {
	memory := int64(p.size + entryOverhead)
	if a.bytes+memory > maxQueueBytes || !a.r.prefetchMemory.TryAcquire(memory) {
		return nil
	}
	if a.entries == nil {
		a.entries = map[uint64]*prefetchEntry{}
	}
	e := &prefetchEntry{memory: memory, done: make(chan struct{})}
	a.entries[p.seq] = e
	a.bytes += memory
	return e
}

// take removes and returns the prefetched event for a sequence. It returns nil if the worker must read the event
// itself.
func (a *readAhead) take(from uint64) *eventCopy {
	a.expect(1)
	a.taken++
	e := a.entries[from]
	if e == nil || e.pending() {
		return nil
	}
	a.drop(from)
	if e.stale() {
		return nil
	}
	return e.copy
}

// keep caches c as the first event from a sequence on, if there is room.
func (a *readAhead) keep(from uint64, c *eventCopy) {
	// Use at most half of the queue's memory, and leave the rest for planned reads.
	if a.entries[from] != nil || 2*a.bytes > maxQueueBytes {
		return
	}
	if e := a.add(position{from, len(c.msg.Data)}); e != nil {
		e.copy = c
		e.readAt = c.readAt
		close(e.done)
	}
}

func (a *readAhead) drop(seq uint64) {
	memory := a.entries[seq].memory
	delete(a.entries, seq)
	a.bytes -= memory
	a.r.prefetchMemory.Release(memory)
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
