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

// A lane is the held messages of one aggregate.
type lane struct {
	key     laneKey
	queue   []*held // in the order of the stream, without current
	current *held   // taken out for its handler, and neither passed, put off nor answered
	ready   bool    // waits for a slot
}

// lanes are the messages that the active process of an ordered subscription holds. The content
// is kept within a bound, see [order.admitLocked]: a blocked aggregate may have many
// followers. The runner's mutex guards them.
type lanes struct {
	byKey   map[laneKey]*lane
	bySeq   map[uint64]*held // not answered
	waiting dueHeap          // heads whose next attempt is not due
	loaded  int              // bytes of the messages whose content is here
	longest *lane            // of those that have grown since the last pull request
}

func newLanes() lanes { return lanes{byKey: map[laneKey]*lane{}, bySeq: map[uint64]*held{}} }

// add takes a message in, at its place.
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

// next takes the head out for its handler; nil if there is none, or it is not due.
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

// pass lets the followers of a message go on.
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

// remove ends the hold on a message.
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

// inOrder are the messages held, in the order of the stream.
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

// A dueHeap has the message that is due first in front.
type dueHeap []*held

func (q dueHeap) Len() int           { return len(q) }
func (q dueHeap) Less(i, j int) bool { return q[i].due.Before(q[j].due) }
func (q dueHeap) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].waits, q[j].waits = i+1, j+1
}

// Push is for package heap.
func (q *dueHeap) Push(x any) {
	h := x.(*held)
	*q = append(*q, h)
	h.waits = len(*q)
}

// Pop is for package heap.
func (q *dueHeap) Pop() any {
	old := *q
	h := old[len(old)-1]
	old[len(old)-1] = nil
	*q = old[:len(old)-1]
	h.waits = 0
	return h
}
