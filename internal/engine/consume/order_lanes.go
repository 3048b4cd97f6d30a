package consume

import (
	"cmp"
	"container/heap"
	"maps"
	"slices"
	"time"
)

// A laneKey is an aggregate, whose events an ordered subscription handles one at a time. A message that is not an event has a lane of its own.
type laneKey struct{ aggregateType, aggregateID string }

// A lane holds the buffered messages of one aggregate.
type lane struct {
	key     laneKey
	queue   []*held // waiting messages in stream order, without current
	current *held   // the message whose handler is running or about to run
	ready   bool    // the lane is queued for a slot
}

// lanes holds all messages that the active process of an ordered subscription has buffered. A blocked aggregate may
// have many followers, so their content is bounded; see [order.admitLocked]. The runner's mutex guards it.
type lanes struct {
	byKey   map[laneKey]*lane
	bySeq   map[uint64]*held // all unacked messages, by stream sequence
	waiting dueHeap          // heads whose next attempt is not due
	loaded  int              // bytes of the messages whose content is in memory
	longest *lane            // the longest lane that has grown since the last pull request
}

func newLanes() lanes { return lanes{byKey: map[laneKey]*lane{}, bySeq: map[uint64]*held{}} }

// add inserts a message into its lane, in stream order.
func (l *lanes) add(h *held) *lane {
	l.bySeq[h.seq] = h
	if h.loaded {
		l.loaded += h.size
	}
	return l.enqueue(h)
}

func (l *lanes) enqueue(h *held) *lane {
	ln := l.byKey[h.key]
	if ln == nil {
		ln = &lane{key: h.key}
		l.byKey[h.key] = ln
	}
	i := len(ln.queue)
	if i > 0 && ln.queue[i-1].seq > h.seq {
		i, _ = slices.BinarySearchFunc(ln.queue, h.seq, func(h *held, seq uint64) int { return cmp.Compare(h.seq, seq) })
	}
	ln.queue = slices.Insert(ln.queue, i, h)
	return ln
}

// next removes a lane's head for its handler. It returns nil if the lane is empty or busy, or the head is not due.
func (l *lanes) next(ln *lane, now time.Time) *held {
	ln.ready = false
	if ln.current != nil || len(ln.queue) == 0 || ln.queue[0].due.After(now) {
		return nil
	}
	h := shift(&ln.queue)
	l.stopWaiting(h)
	ln.current = h
	return h
}

// pass frees a message's lane, so that its followers can start.
func (l *lanes) pass(h *held) *lane {
	ln := l.byKey[h.key]
	if ln != nil && ln.current == h {
		ln.current = nil
	}
	return ln
}

// putDown drops the content of a message.
func (l *lanes) putDown(h *held) {
	if h.loaded {
		l.loaded -= h.size
		h.putDown()
	}
}

// remove forgets a message, and returns its lane.
func (l *lanes) remove(h *held) *lane {
	if l.bySeq[h.seq] != h {
		return nil
	}
	delete(l.bySeq, h.seq)
	l.putDown(h)
	l.stopWaiting(h)
	return l.pass(h)
}

// tidy drops a lane without messages.
func (l *lanes) tidy(ln *lane) {
	if ln.current == nil && len(ln.queue) == 0 && !ln.ready && l.byKey[ln.key] == ln {
		delete(l.byKey, ln.key)
	}
}

// inOrder returns all buffered messages in stream order.
func (l *lanes) inOrder() []*held {
	list := slices.AppendSeq(make([]*held, 0, len(l.bySeq)), maps.Values(l.bySeq))
	slices.SortFunc(list, func(a, b *held) int { return cmp.Compare(a.seq, b.seq) })
	return list
}

func (l *lanes) wait(h *held) {
	if h.waits == 0 {
		heap.Push(&l.waiting, h)
	}
}

func (l *lanes) stopWaiting(h *held) {
	if h.waits > 0 {
		heap.Remove(&l.waiting, h.waits-1)
	}
}

// A dueHeap orders messages by the time of their next attempt.
type dueHeap []*held

func (q dueHeap) Len() int           { return len(q) }
func (q dueHeap) Less(i, j int) bool { return q[i].due.Before(q[j].due) }
func (q dueHeap) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].waits, q[j].waits = i+1, j+1
}

// Push implements heap.Interface.
func (q *dueHeap) Push(x any) {
	h := x.(*held)
	*q = append(*q, h)
	h.waits = len(*q)
}

// Pop implements heap.Interface.
func (q *dueHeap) Pop() any {
	old := *q
	h := old[len(old)-1]
	old[len(old)-1] = nil
	*q = old[:len(old)-1]
	h.waits = 0
	return h
}
