package hookqueue

import (
	"context"
	"slices"
	"time"

	"jetmesh/internal/jsx/streamread"
)

// The sequences of a queue are scattered over the stream, so a worker needs hints to read several events at once. The runner's
// follower supplies those of new events. For an older backlog the worker skims the stream.
const (
	maxHints   = 10_000
	skimAfter  = 3    // events that were found without a hint
	skimRetry  = 1000 // further such events after a skim has failed
	skimmers   = 8    // at once in a process: each has a consumer on the server
	skimWindow = 32   // sequences that must be left for a skim to pay
)

// upcoming lists what the worker will probably ask for next: up to depth known events, and up to depth new ones.
func (w *worker) upcoming(depth int) (list []position) {
	var lines [][]position
	addLine := func(aggregate uint64) {
		if line := w.followers[aggregate]; len(line) > 0 {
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
	for i := 0; len(lines) > 0 && len(list) < depth; i++ { // aggregates take turns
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

// addHints appends the hints that lie beyond the known ones.
func (w *worker) addHints(hints []position) {
	for _, hint := range hints {
		if n := len(w.hints); hint.seq >= w.next && n < 2*maxHints && (n == 0 || hint.seq > w.hints[n-1].seq) {
			w.hints = append(w.hints, hint)
		}
	}
}

// advance notes that the queue's next new event has this sequence.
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

// skim fetches the hints of a backlog, if the worker has lacked them for a while.
func (w *worker) skim(ctx context.Context, last uint64) {
	if w.unhinted < skimAfter || last < w.next+skimWindow || !w.r.skimming.TryAcquire(1) {
		return
	}
	defer w.r.skimming.Release(1)
	var found []position
	source := streamread.Source{JS: w.r.store.js, Stream: w.r.store.names.Queues(), Subject: w.r.store.names.QueueSubject(w.name), HeadersOnly: true}
	err := source.Skim(ctx, w.next, func(msg *streamread.Message) bool {
		found = append(found, position{msg.Seq, msg.Size()})
		return len(found) < maxHints
	})
	if w.unhinted = 0; err != nil || len(found) == 0 {
		w.unhinted = -skimRetry
	}
	later := w.hints
	w.hints = found
	w.addHints(later)
	w.ahead.expect(min(len(found), skimWindow))
}
