package consume

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/traffic"
	"jetmesh/internal/engine/wire"
	"jetmesh/mesh"
)

// Outcomes are stored in batches, whose size is limited by maxOutcomeBatch and the server's max_payload. A batch waits
// outcomeWait for more outcomes. If at least minOutcomesToKeepWaiting arrive in that time it waits again, up to
// maxOutcomeWait in total. A batch waits the whole maxOutcomeWait, unless it fills up first, if the patience of every
// settlement allows that.
const (
	maxOutcomeBatch          = 500
	outcomeWait              = 5 * time.Millisecond
	maxOutcomeWait           = 50 * time.Millisecond
	minOutcomesToKeepWaiting = 10
	maxBatchesInFlight       = 8 // the most batches that may be published and not yet acked

	// The ack of a payload above maxWaitingPayload is not held back for a fuller batch. The payload's memory counts
	// until the ack, so a delay could keep the subscription from pulling.
	maxWaitingPayload = 16 << 10
)

// A settlement is a finished attempt. The outcome writer stores its outcome, and then acks or naks its message.
type settlement struct {
	source   string // the outbox that receives the outcome; "" to store none
	inbox    string // where transactional handlers record successes; see [wire.InboxHeader]; "" for none
	outcome  wire.Outcome
	earlier  []wire.Outcome       // of the same run
	delivery *delivery            // nil if there is no message to ack
	answer   func(*message) error // acks, naks or terminates the message
	patience patience
}

// A patience says when a settlement may wait for a fuller batch.
type patience int

const (
	isAwaited      patience = iota - 1 // the next event of its aggregate is sent only afterwards
	waitsBriefly                       // for outcomeWait
	waitsUnderLoad                     // a caller may wait for it, and a process that is killed meanwhile repeats its work
	alwaysWaits
)

// A pendingAnswer is the ack, nak or termination of a delivery's message.
type pendingAnswer struct {
	d      *delivery
	answer func(*message) error
}

// send acks, naks or terminates the message, and forgets the delivery.
func (a pendingAnswer) send() error {
	// In a recreated stream, the ack or nak would apply to another message with the same sequence.
	if a.d.streamCreated.Equal(a.d.r.streamCreatedAt()) {
		if err := a.answer(&a.d.msg); err != nil && !errors.Is(err, jetstream.ErrMsgAlreadyAckd) {
			return err
		}
	}
	a.d.r.slots.forget(a.d)
	return nil
}

// A batchKey is the outbox and inbox that all outcomes of a batch share.
type batchKey struct{ source, inbox string }

// A batch holds the outcomes that were gathered for one batchKey, and the answers to send once they are stored.
type batch struct {
	outcomes []wire.Outcome
	answers  []pendingAnswer
}

var batchPool = sync.Pool{New: func() any { return new(batch) }}

func (b *batch) add(s settlement) {
	b.outcomes = append(append(b.outcomes, s.earlier...), s.outcome)
	if s.delivery != nil {
		b.answers = append(b.answers, pendingAnswer{s.delivery, s.answer})
	}
}

// reuse clears a batch and returns it to the pool.
func (b *batch) reuse() {
	clear(b.outcomes)
	clear(b.answers)
	b.outcomes = b.outcomes[:0]
	b.answers = b.answers[:0]
	batchPool.Put(b)
}

// An outcomeWriter stores the outcomes of all of a pool's subscriptions in batches, and then answers their messages.
type outcomeWriter struct {
	bus            *bus.Bus
	retryUntilDone retryFunc
	queue          chan settlement
	gatherer       traffic.Gatherer // only run's goroutine uses it
}

// A retryFunc is [Pool.retryUntilDone].
type retryFunc func(ctx context.Context, what string, do func() error) bool

func newOutcomeWriter(b *bus.Bus, retryUntilDone retryFunc) *outcomeWriter {
	return &outcomeWriter{
		bus:            b,
		retryUntilDone: retryUntilDone,
		queue:          make(chan settlement, maxOutcomeBatch),
		gatherer:       traffic.Gatherer{Window: maxOutcomeWait},
	}
}

// run stores outcomes and only then acks their messages, because an ack without an outcome would leave the
// row unsettled. It returns when the channel is closed and drained, or when ctx ends. The server redelivers events
// whose outcomes were not stored.
func (w *outcomeWriter) run(ctx context.Context) {
	w.gatherer.Worth = w.bus.Tuning.WorthGathering
	slots := make(chan struct{}, maxBatchesInFlight)
	defer func() {
		for range maxBatchesInFlight {
			slots <- struct{}{}
		}
	}()
	for {
		// Stay within the default max_payload too, because the relay may be connected through a leaf node with that
		// limit.
		gathered, open := w.collect(min(w.bus.JS.MaxPayload(ctx), mesh.DefaultMaxPayload) - wire.MaxOutcomeBytes - maxRunBytes)
		for key, batch := range gathered {
			slots <- struct{}{}
			go func() {
				defer func() { <-slots }()
				if w.store(ctx, key, batch.outcomes) {
					reachFaultPoint("stored")
					w.answer(ctx, batch.answers)
				}
				batch.reuse()
			}()
		}
		if !open {
			return
		}
	}
}

// add queues an outcome for the writer. It returns false if ctx ends while the queue is full.
func (w *outcomeWriter) add(ctx context.Context, s settlement) bool {
	if w.tryAdd(s) {
		return true
	}
	select {
	case w.queue <- s:
		return true
	case <-ctx.Done():
		return false
	}
}

// tryAdd queues an outcome unless the queue is full.
func (w *outcomeWriter) tryAdd(s settlement) bool {
	select {
	case w.queue <- s:
		return true
	default:
		return false
	}
}

// hasRoom reports whether add is unlikely to wait.
func (w *outcomeWriter) hasRoom() bool { return len(w.queue) < cap(w.queue)/2 }

// close lets run return once the queue is empty. Nothing may be added afterwards.
func (w *outcomeWriter) close() { close(w.queue) }

// collect waits for outcomes and groups them into batches by key. It stops when their total size reaches about room
// bytes. open is false once the channel of outcomes is closed.
func (w *outcomeWriter) collect(room int) (gathered map[batchKey]*batch, open bool) {
	first, open := <-w.queue
	if !open {
		return nil, false
	}
	gathered = map[batchKey]*batch{}
	size, n, before := 0, 0, 0
	began := time.Now()
	defer func() { w.gatherer.Add(time.Now(), n) }()
	needed := alwaysWaits
	if w.gatherer.Gathers(began) {
		needed = waitsUnderLoad
	}
	wait := outcomeWait
	if first.patience >= needed {
		wait = maxOutcomeWait
	}
	tick := time.NewTicker(wait)
	defer tick.Stop()
	awaited := false
	add := func(s settlement) {
		awaited = awaited || s.patience == isAwaited
		if s.patience < needed && wait != outcomeWait {
			wait = outcomeWait
			before = n
			tick.Reset(wait)
		}
		key := batchKey{s.source, s.inbox}
		b := gathered[key]
		if b == nil {
			b = batchPool.Get().(*batch)
			gathered[key] = b
		}
		b.add(s)
		size += s.outcome.MaxSize()
		if len(s.earlier) > 0 {
			size += s.delivery.run.bytes
		}
		n += 1 + len(s.earlier)
	}
	add(first)
	for n < maxOutcomeBatch && size < room {
		if len(w.queue) > 0 { // cheaper than a select with a timer
			add(<-w.queue)
			continue
		}
		if awaited {
			break
		}
		select {
		case s, open := <-w.queue:
			if !open {
				return gathered, false
			}
			add(s)
		case now := <-tick.C:
			if n-before < minOutcomesToKeepWaiting || now.Sub(began) >= maxOutcomeWait {
				return gathered, true
			}
			before = n
		}
	}
	return gathered, true
}

// store publishes a batch, and retries until it is stored or ctx ends. Storing a batch twice is harmless,
// because a row applies each attempt once.
func (w *outcomeWriter) store(ctx context.Context, key batchKey, outcomes []wire.Outcome) bool {
	if key.source == "" {
		return true
	}
	data, err := wire.OutcomeBatch{Instance: w.bus.Instance, Outcomes: outcomes}.Encode()
	if err != nil {
		w.bus.Log.Error().Err(err).Msg("outcomes cannot be encoded; their events will be delivered again")
		return false
	}
	return w.retryUntilDone(ctx, "store outcomes", func() error {
		header := nats.Header{wire.InboxHeader: {cmp.Or(key.inbox, wire.NoInbox)}}
		return w.bus.JS.PublishWithRetry(ctx, &nats.Msg{Subject: w.bus.Names.OutcomeSubject(key.source), Header: header, Data: data})
	})
}

// answer sends acks, naks and terminations. The client rejects them while it is disconnected, so answer retries:
// without its ack, a handler runs again.
func (w *outcomeWriter) answer(ctx context.Context, answers []pendingAnswer) {
	for _, answer := range answers {
		if answer.send() != nil {
			w.retryUntilDone(ctx, "answer message", answer.send)
		}
	}
}
