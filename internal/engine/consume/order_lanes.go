package consume

import (
	"cmp"
	"container/heap"
	"maps"
	"slices"
	"time"
)

// An aggregateKey identifies an aggregate, whose events an ordered subscription handles one at a time. A message that
// is not an event gets a key of its own.
type aggregateKey struct{ aggregateType, aggregateID string }

// An aggregateQueue holds the buffered messages of one aggregate.
type aggregateQueue struct {
	key     aggregateKey
	queue   []*orderedMsg // waiting messages in stream order, without current
	current *orderedMsg   // the message whose handler is running or about to run
	ready   bool          // the aggregate is waiting for a handler slot
}

// aggregateQueues holds all messages that the lease holder of an ordered subscription has buffered, in one queue per
// aggregate. Many messages may wait behind a failed event, so only a bounded amount of their content stays in memory;
// see [order.admitLocked]. The slots' mutex guards all fields.
type aggregateQueues struct {
	byKey   map[aggregateKey]*aggregateQueue
	bySeq   map[uint64]*orderedMsg // all unacked messages, by stream sequence
	waiting dueHeap                // failed messages whose next attempt is not due
	loaded  int                    // bytes of the messages whose content is in memory
	longest *aggregateQueue        // the longest aggregate queue that has grown since the last pull request
}

func newAggregateQueues() aggregateQueues {
	return aggregateQueues{byKey: map[aggregateKey]*aggregateQueue{}, bySeq: map[uint64]*orderedMsg{}}
}

// add inserts a message into its aggregate's queue, in stream order.
func (l *aggregateQueues) add(h *orderedMsg) *aggregateQueue {
	l.bySeq[h.seq] = h
	if h.loaded {
		l.loaded += h.size
	}
	return l.enqueue(h)
}

func (l *aggregateQueues) enqueue(h *orderedMsg) *aggregateQueue {
	ln := l.byKey[h.key]
	if ln == nil {
		ln = &aggregateQueue{key: h.key}
		l.byKey[h.key] = ln
	}
	i := len(ln.queue)
	if i > 0 && ln.queue[i-1].seq > h.seq {
		i, _ = slices.BinarySearchFunc(ln.queue, h.seq, func(h *orderedMsg, seq uint64) int { return cmp.Compare(h.seq, seq) })
	}
	ln.queue = slices.Insert(ln.queue, i, h)
	return ln
}

// next takes an aggregate's first message for its handler. It returns nil if the aggregate has none, is already being
// handled, or waits for a retry.
func (l *aggregateQueues) next(ln *aggregateQueue, now time.Time) *orderedMsg {
	ln.ready = false
	if ln.current != nil || len(ln.queue) == 0 || ln.queue[0].due.After(now) {
		return nil
	}
	h := popFront(&ln.queue)
	l.stopWaiting(h)
	ln.current = h
	return h
}

// unblock lets the messages queued behind h start, and returns their queue.
func (l *aggregateQueues) unblock(h *orderedMsg) *aggregateQueue {
	ln := l.byKey[h.key]
	if ln != nil && ln.current == h {
		ln.current = nil
	}
	return ln
}

// unload drops the content of a message.
func (l *aggregateQueues) unload(h *orderedMsg) {
	if h.loaded {
		l.loaded -= h.size
		h.unload()
	}
}

// remove forgets a message, and returns its aggregate's queue.
func (l *aggregateQueues) remove(h *orderedMsg) *aggregateQueue {
	if l.bySeq[h.seq] != h {
		return nil
	}
	delete(l.bySeq, h.seq)
	l.unload(h)
	l.stopWaiting(h)
	return l.unblock(h)
}

// dropIfEmpty forgets an aggregate that has no buffered messages.
func (l *aggregateQueues) dropIfEmpty(ln *aggregateQueue) {
	if ln.current == nil && len(ln.queue) == 0 && !ln.ready && l.byKey[ln.key] == ln {
		delete(l.byKey, ln.key)
	}
}

// inOrder returns all buffered messages in stream order.
func (l *aggregateQueues) inOrder() []*orderedMsg {
	list := slices.AppendSeq(make([]*orderedMsg, 0, len(l.bySeq)), maps.Values(l.bySeq))
	slices.SortFunc(list, func(a, b *orderedMsg) int { return cmp.Compare(a.seq, b.seq) })
	return list
}

func (l *aggregateQueues) wait(h *orderedMsg) {
	if h.heapIndex == 0 {
		heap.Push(&l.waiting, h)
	}
}

func (l *aggregateQueues) stopWaiting(h *orderedMsg) {
	if h.heapIndex > 0 {
		heap.Remove(&l.waiting, h.heapIndex-1)
	}
}

// A dueHeap orders messages by the time of their next attempt.
type dueHeap []*orderedMsg

func (q dueHeap) Len() int           { return len(q) }
func (q dueHeap) Less(i, j int) bool { return q[i].due.Before(q[j].due) }
func (q dueHeap) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].heapIndex, q[j].heapIndex = i+1, j+1
}

// Push implements heap.Interface.
func (q *dueHeap) Push(x any) {
	h := x.(*orderedMsg)
	*q = append(*q, h)
	h.heapIndex = len(*q)
}

// Pop implements heap.Interface.
func (q *dueHeap) Pop() any {
	old := *q
	h := old[len(old)-1]
	old[len(old)-1] = nil
	*q = old[:len(old)-1]
	h.heapIndex = 0
	return h
}
