package hookqueue

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/natsx/streamread"
)

// A queue's messages are scattered over the stream, so a worker needs hints (their sequences and sizes) to read several
// at once. The runner watches the stream and supplies hints for new events. For an older backlog, the worker skims the
// stream's headers.
const (
	maxKnownPositions    = 10_000
	scanAfterSingleReads = 3    // scan the headers after this many events were read one by one
	scanRetryAfterReads  = 1000 // after a failed scan, read this many more events one by one
	maxHeaderScans       = 8    // concurrent header scans per process; each needs a consumer
	minHeaderScanRange   = 32   // a header scan pays off only if this many sequences are left
)

// upcoming predicts the worker's next reads: up to depth events that are already scheduled or blocked, and up to depth
// new events.
func (w *worker) upcoming(depth int) (list []position) {
	var lines [][]position
	addLine := func(aggregate uint64) {
		if line := w.blocked[aggregate]; len(line) > 0 {
			lines = append(lines, line)
		}
	}
	for aggregate := range w.active {
		addLine(aggregate)
	}
	now := time.Now()
	for _, e := range w.waiting[:min(depth, len(w.waiting))] {
		if e.due.After(now) {
			break
		}
		list = append(list, e.position)
		addLine(e.aggregate)
	}
	for i := 0; len(lines) > 0 && len(list) < depth; i++ { // round-robin over the aggregates
		for _, line := range lines[:min(len(lines), depth-len(list))] {
			list = append(list, line[i])
		}
		lines = slices.DeleteFunc(lines, func(line []position) bool { return len(line) == i+1 })
	}
	from := w.next
	for _, hint := range w.hints[:min(depth, len(w.hints))] {
		list = append(list, position{from, hint.size})
		from = hint.seq + 1
	}
	return list
}

// addHints appends the positions of upcoming events that lie beyond those that the worker already knows.
func (w *worker) addHints(hints []position) {
	for _, hint := range hints {
		if n := len(w.hints); hint.seq >= w.next && n < 2*maxKnownPositions && (n == 0 || hint.seq > w.hints[n-1].seq) {
			w.hints = append(w.hints, hint)
		}
	}
}

// advance moves the read cursor past seq, the sequence of the queue's next new event, and drops the hints up to seq.
func (w *worker) advance(seq uint64) {
	w.next = seq + 1
	w.unhinted++
	for len(w.hints) > 0 && w.hints[0].seq <= seq {
		if w.hints[0].seq == seq {
			w.unhinted--
		}
		w.hints = w.hints[1:]
	}
}

// skim scans the stream's headers for the positions of a backlog, if the worker has had to find several events one by
// one.
func (w *worker) skim(ctx context.Context, last uint64) {
	if w.unhinted < scanAfterSingleReads || last < w.next+minHeaderScanRange || !w.r.skimSlots.TryAcquire(1) {
		return
	}
	defer w.r.skimSlots.Release(1)
	var found []position
	source := streamread.Source{JS: w.r.store.js, Stream: w.r.store.names.Queues(), Subject: w.r.store.names.QueueSubject(w.name), HeadersOnly: true}
	err := source.Skim(ctx, w.next, func(msg *streamread.Message) bool {
		found = append(found, position{msg.Seq, msg.Size()})
		return len(found) < maxKnownPositions
	})
	w.unhinted = 0
	if err != nil || len(found) == 0 {
		w.unhinted = -scanRetryAfterReads
	}
	later := w.hints
	w.hints = found
	w.addHints(later)
	w.ahead.expect(min(len(found), minHeaderScanRange))
}
