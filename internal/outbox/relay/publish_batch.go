package relay

import (
	"errors"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/wire"
)

// The relay publishes a backlog in one of two modes, single messages or atomic batches, whichever the server takes
// faster. With `sync_interval: always` the server syncs once per batch instead of once per message, which makes batches
// 13 to 17 times faster (measured). Without it, the server stages each batched message in a file for no gain. A client
// cannot read that setting, so the relay measures both modes.
const (
	minBatch = 64   // a smaller number of messages is published one by one
	maxBatch = 1000 // the server's limit for an atomic batch
	// A measurement of one mode covers at least minTrialMessages and minTrialTime.
	minTrialMessages = 256
	// More single messages in flight add no throughput. They queue in the server and delay deliveries from the same
	// stream.
	maxSingleInFlight = 2048
	// A server that takes this many single messages per second does not sync each one (measured: at most 7,700 if it
	// does), so batches would only slow it down. They are not tried until it has been slower for fastHoldTime.
	fastSingleRate = 12_000
	fastHoldTime   = 10 * time.Second
	minTrialTime   = 80 * time.Millisecond
	trialInterval  = time.Minute
	batchRetryBase = 2 * time.Second // pause after the first rejected batch; doubles with each further one
)

const codeAtomicDisabled = 10174

func atomicDisabled(err error) bool {
	api, ok := errors.AsType[*jetstream.APIError](err)
	return ok && api.ErrorCode == codeAtomicDisabled
}

// An outgoingMsg is an item with the message that carries it.
type outgoingMsg struct {
	it  *item
	msg *nats.Msg
}

// flush publishes the messages that send has collected. Only the reader calls it.
func (p *publisher) flush() error {
	if len(p.unsent) == 0 {
		return nil
	}
	p.mu.Lock()
	open := p.unsent
	p.unsent = p.unsent[:0]
	if err := p.s.mayPublish(); err != nil {
		p.mu.Unlock()
		return err
	}
	atomic := len(open) >= minBatch && p.s.mode.batches
	p.registerSent(open, atomic)
	p.mu.Unlock()
	defer clear(open) // lets the garbage collector free the payloads
	return p.writeAll(open, atomic)
}

// registerSent records messages as in flight. Call it before writing them, because an ack can arrive at once.
func (p *publisher) registerSent(list []outgoingMsg, atomic bool) {
	if atomic {
		p.batches[list[len(list)-1].msg] = slices.Clone(list)
		p.batched += len(list)
		return
	}
	for _, o := range list {
		p.byMsg[o.msg] = o.it
	}
}

var headerBuffers = sync.Pool{New: func() any { return new(wire.HeaderBuffer) }}

// writeAll writes messages to the connection. A message has headers only during its write, so all messages can share
// one header map.
func (p *publisher) writeAll(list []outgoingMsg, atomic bool) error {
	buffer := headerBuffers.Get().(*wire.HeaderBuffer)
	defer headerBuffers.Put(buffer)
	var batchID string
	if atomic {
		batchID = uuid.NewString()
	}
	for i, o := range list {
		o.it.setHeaders(buffer)
		publish, answered := p.acks.publish, o.msg
		if atomic {
			buffer.Set("Nats-Batch-Id", batchID)
			buffer.Set("Nats-Batch-Sequence", strconv.Itoa(i+1))
			answered = list[len(list)-1].msg
			if o.msg == answered {
				buffer.Set("Nats-Batch-Commit", "1")
			} else {
				publish = p.s.m.Conn().PublishMsg
			}
		}
		p.spans.start(p.s.m, o.it, o.msg)
		o.msg.Header = buffer.Header()
		err := publish(o.msg)
		o.msg.Header, o.msg.Data = nil, nil
		if err == nil {
			continue
		}
		p.onFailure(answered, err)
		if errors.Is(err, nats.ErrConnectionClosed) {
			return err
		}
		if atomic {
			break
		}
	}
	return nil
}

func (it *item) setHeaders(buffer *wire.HeaderBuffer) {
	if it.run == nil {
		wire.SetHeaders(buffer, &it.event, it.msgID)
	} else {
		wire.SetRunHeaders(buffer, &it.event, it.msgID)
	}
	if it.after != "" {
		buffer.Set(wire.HeaderAfter, it.after)
	}
	if it.flight != nil && it.flight.server != "" {
		buffer.Set(wire.HeaderServer, it.flight.server)
	}
	if it.followed {
		buffer.Set(wire.HeaderFollowed, "1")
	}
	if it.returned && it.flight != nil {
		buffer.Set(wire.HeaderReturned, "1")
	}
}

// takeBatch removes a batch from the pipeline, by its last message. The batch is stored as a whole or not at all.
func (p *publisher) takeBatch(last *nats.Msg) []outgoingMsg {
	batch := p.batches[last]
	if batch != nil {
		delete(p.batches, last)
		p.batched -= len(batch)
		p.signalRoom()
	}
	return batch
}

// storedBatch handles the ack of a batch, whose messages have consecutive stream sequences up to lastSeq.
func (p *publisher) storedBatch(batch []outgoingMsg, lastSeq uint64) {
	for i, o := range batch {
		o.it.streamSeq = lastSeq - uint64(len(batch)-1-i)
		p.stored(o.it)
	}
	p.s.stats.published.Add(int64(len(batch)))
	p.updateMode(func(now time.Time) { p.s.mode.acked(true, len(batch), now) })
}

// failedBatch repeats each message of a failed batch singly. The server rejects a whole batch for one duplicate, and a
// batch whose ack was lost may be stored.
func (p *publisher) failedBatch(batch []outgoingMsg, err error) {
	p.s.log.Debug().Err(err).Int("events", len(batch)).Msg("a batch was not acked, its events are sent one by one")
	p.s.stats.retried.Add(int64(len(batch)))
	p.s.stats.publishErrors.Add(int64(len(batch)))
	p.updateMode(func(now time.Time) { p.s.mode.refused(err, now) })
	for _, o := range batch {
		o.it.tries++
		p.scheduleRepeat(o.it, 0)
	}
}

// flushLocked calls flush for a reader that holds the mutex and is about to wait for room. It releases the mutex
// meanwhile.
func (p *publisher) flushLocked() error {
	p.mu.Unlock()
	defer p.mu.Lock()
	return p.flush()
}
