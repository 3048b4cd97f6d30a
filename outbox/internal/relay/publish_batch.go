package relay

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/retry"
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

// modeChooser chooses between single messages and atomic batches by measuring both during a backlog.
type modeChooser struct {
	fixed       bool          // a test has fixed the publish mode
	batches     bool          // the current mode: true for atomic batches, false for single messages
	began       time.Time     // first ack of the current measurement; zero before that ack
	n           int           // messages acked since began
	modes       [2]modeRate   // measured rates of single messages [0] and of batches [1]
	losses      int           // consecutive measurements in which the other mode was better
	rechecks    int           // measurements of single messages since they last reached fastSingleRate
	pause       time.Duration // backoff from the last rejected batch to the next trial
	fastAt      time.Time     // when single messages last reached fastSingleRate
	unsupported bool          // the stream has atomic batches disabled
}

type modeRate struct {
	rate float64 // messages per second, averaged; 0: not known
	at   time.Time
}

// window returns how many messages may be in flight. It is small during a trial of single messages, because all of them
// are still in flight when the trial ends. It adds the messages in transit on the network: enough for 100,000 per
// second, or a third of that during a trial.
func (p *modeChooser) window(limit int, roundTrip time.Duration) int {
	if p.batches {
		return limit
	}
	travelling := int(roundTrip / (10 * time.Microsecond))
	limit = min(limit, maxSingleInFlight+travelling)
	if p.fixed || p.unsupported || p.modes[0].rate > 0 && !p.batchesWin() {
		return limit
	}
	return min(limit, max(minTrialMessages, p.n-minTrialMessages)+travelling/3)
}

// batchesWin reports whether batches are so much faster that they justify twice the work for the server.
func (p *modeChooser) batchesWin() bool { return p.modes[1].rate > 1.5*p.modes[0].rate }

// staleAfter is the age at which the rate of single messages is measured again. A cold or busy machine can make them
// look slow, and batches then cost a third of the throughput. So a small lead of batches is checked soon, and less
// often with each confirmation.
func (p *modeChooser) staleAfter() time.Duration {
	lead := p.modes[1].rate / p.modes[0].rate
	return time.Duration(min(float64(minTrialTime)*lead*lead*math.Pow(4, float64(p.rechecks)), float64(trialInterval)))
}

func (p *modeChooser) index(batches bool) int {
	if batches {
		return 1
	}
	return 0
}

func (p *modeChooser) switchTo(batches bool) {
	p.batches, p.began, p.n, p.losses = batches, time.Time{}, 0, 0
}

// idle discards the current measurement, because the reader has run out of events.
func (p *modeChooser) idle() {
	p.began, p.n = time.Time{}, 0
	if !p.fixed && p.batches && p.modes[1].rate == 0 {
		p.switchTo(false) // an unfinished trial of batches proves nothing
	}
}

// acked counts n messages acked in the given mode. When a measurement is complete, it may switch modes.
func (p *modeChooser) acked(batches bool, n int, now time.Time) {
	if batches != p.batches || p.unsupported || p.fixed {
		return
	}
	if p.began.IsZero() {
		p.began, p.n = now, 0
		return
	}
	p.n += n
	took := now.Sub(p.began)
	if p.n < minTrialMessages || took < minTrialTime {
		return
	}
	present, other := &p.modes[p.index(batches)], p.modes[p.index(!batches)]
	rate := float64(p.n) / took.Seconds()
	if !batches && rate >= fastSingleRate {
		p.fastAt, p.modes[1], p.rechecks = now, modeRate{}, 0
	}
	if present.rate > 0 && now.Sub(present.at) < trialInterval {
		rate = (rate + present.rate) / 2
	}
	*present = modeRate{rate, now}
	p.began, p.n = now, 0
	rest := trialInterval
	if other.rate == 0 {
		rest = p.pause
	} else if batches && p.batchesWin() {
		rest = p.staleAfter()
	}
	if batches {
		p.pause = 0
	}
	switch {
	case now.Sub(p.fastAt) < fastHoldTime:
	case now.Sub(other.at) > rest:
		p.rechecks += p.index(batches)
		p.switchTo(!batches)
	case p.batchesWin() == batches:
		p.losses = 0
	default:
		if p.losses++; p.losses > 1 { // require two losses, so that one disk stall does not switch modes
			p.switchTo(!batches)
		}
	}
}

// refused falls back to single messages after the server has refused a batch, and delays the next trial.
func (p *modeChooser) refused(err error, now time.Time) {
	if p.fixed {
		return
	}
	p.unsupported = p.unsupported || atomicDisabled(err)
	if p.batches { // back off only once for batches that were in flight together
		p.pause = retry.Next(p.pause, batchRetryBase, trialInterval)
		p.switchTo(false)
	}
	p.modes[1] = modeRate{0, now}
}

// updatePace updates the pace, and logs a switch between batches and single messages.
func (p *publisher) updatePace(count func(now time.Time)) {
	pace := &p.s.pace
	before := pace.batches
	count(time.Now())
	if pace.batches != before {
		p.s.log.Debug().Bool("batches", pace.batches).Float64("single_per_s", pace.modes[0].rate).Float64("batch_per_s", pace.modes[1].rate).Dur("pause", pace.pause).
			Msg("switching between batched and single publishes for the backlog")
	}
}

// idle discards the running throughput measurement, because the reader has run out of events.
func (p *publisher) idle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.updatePace(func(time.Time) { p.s.pace.idle() })
}

const codeAtomicDisabled = 10174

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
	if err := cmp.Or(p.endErr, p.s.mayPublish()); err != nil {
		p.mu.Unlock()
		return err
	}
	atomic := len(open) >= minBatch && p.s.pace.batches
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

var headerBuffers = sync.Pool{New: func() any { return new(sibling.HeaderBuffer) }}

// writeAll writes messages to the connection. A message has headers only during its write, so all messages can share
// one header map.
func (p *publisher) writeAll(list []outgoingMsg, atomic bool) error {
	buffer := headerBuffers.Get().(*sibling.HeaderBuffer)
	defer headerBuffers.Put(buffer)
	var batchID string
	if atomic {
		batchID = uuid.NewString()
	}
	for i, o := range list {
		wire.SetHeaders(buffer, &o.it.event, o.it.msgID)
		if o.it.unowned {
			buffer.Set(sibling.HeaderUnowned, "1")
		}
		if o.it.after != "" {
			buffer.Set(sibling.HeaderAfter, o.it.after)
		}
		publish, answered := p.acks.publish, o.msg
		if atomic {
			buffer.Set("Nats-Batch-Id", batchID)
			buffer.Set("Nats-Batch-Sequence", strconv.Itoa(i+1))
			if answered = list[len(list)-1].msg; o.msg == answered {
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
	if !batch[0].it.leadsBatch {
		p.updatePace(func(now time.Time) { p.s.pace.acked(true, len(batch), now) })
	}
}

// failedBatch repeats each message of a failed batch singly. The server rejects a whole batch for one duplicate, and a
// batch whose ack was lost may be stored.
func (p *publisher) failedBatch(batch []outgoingMsg, err error) {
	p.s.log.Debug().Err(err).Int("events", len(batch)).Msg("a batch was not acked, its events are published one by one")
	p.s.stats.retried.Add(int64(len(batch)))
	p.s.stats.publishErrors.Add(int64(len(batch)))
	if batch[0].it.leadsBatch {
		p.requeue(batch, err)
		return
	}
	p.updatePace(func(now time.Time) { p.s.pace.refused(err, now) })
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
