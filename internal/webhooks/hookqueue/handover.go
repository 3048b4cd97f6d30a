package hookqueue

import (
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// A handover lets a worker send the new events that its own process has routed, without reading them or their failure
// records from NATS. The runner's mutex guards it.
//
// The worker must know that the queue has no earlier event that it has not seen. That is so while the runner has heard
// of every sequence of the stream, from the leader's count or from an announcement.
type handover struct {
	payloads map[string]handedPayload // of the events being stored, by message id
	heard    uint64                   // the latest sequence that the runner has heard of
	complete bool                     // it has missed none
}

type handedPayload struct {
	data []byte
	at   time.Time // the copy ages from here, since it may be erased once it is stored
}

const (
	maxHandedEvents, maxHandedBytes = 256, 64 << 10
	maxHandedBacklog                = 64 // of one busy worker
	// maxHandedAge is well within the default dedupe window. A younger event has had no other copy, and so no failure.
	maxHandedAge = 15 * time.Second
)

// An announcement tells a worker of a new event.
type announcement struct {
	position
	from uint64     // the queue has no other event from this sequence on, if copy is set
	copy *eventCopy // nil unless it was handed over
}

// takeAnnounced stores the positions and the copies of the queue's new events.
func (w *worker) takeAnnounced() {
	for _, a := range w.r.takeAnnounced(w) {
		w.addHints([]position{a.position})
		if a.copy != nil && a.from >= w.next {
			w.ahead.keep(a.from, a.copy)
		}
	}
}

// Writer returns a Writer whose events this runner need not read.
func (r *Runner) Writer() *Writer {
	w := NewWriter(r.m)
	w.expect = r.expect
	return w
}

// expect notes an event that is about to be stored in a queue.
func (r *Runner) expect(queue, msgID string, e mesh.Event) {
	if len(e.Payload) > maxHandedBytes || r.m.Now().Sub(e.Time).Abs() > maxHandedAge {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.shards&shardOf(queue) == 0 {
		return
	}
	if len(r.handover.payloads) >= maxHandedEvents { // some were duplicates, or refused
		clear(r.handover.payloads)
	}
	r.handover.payloads[msgID] = handedPayload{e.Payload, time.Now()}
}

// counted notes that the runner knows all queues that had events at sequence last.
func (h *handover) counted(last uint64) {
	h.complete = last >= h.heard
	h.heard = last
	clear(h.payloads)
}

// take returns the copy that an announcement stands for, or nil if the worker must read it.
func (h *handover) take(msg *streamread.Message, reconnects uint64) *eventCopy {
	id := msg.Header.Get(jetstream.MsgIDHeader)
	payload, expected := h.payloads[id]
	delete(h.payloads, id)
	if msg.Seq <= h.heard {
		return nil
	}
	h.complete = h.complete && msg.Seq == h.heard+1
	h.heard = msg.Seq
	if !expected || !h.complete {
		return nil
	}
	c := &eventCopy{msg: &jetstream.RawStreamMsg{Sequence: msg.Seq, Time: msg.Time, Data: payload.data}, unrecorded: true, readAt: payload.at, reconnects: reconnects}
	c.event, c.malformed = mesh.ParseMessage(msg.Header, payload.data)
	return c
}
