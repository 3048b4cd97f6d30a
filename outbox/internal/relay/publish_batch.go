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

// A backlog is published by single messages or by atomic batches, whichever this server takes faster. With
// `sync_interval: always` a server syncs the disk once for a batch instead of once for each message, which makes
// batches many times faster (measured: 13 to 17 times); otherwise it stages every message of a batch in
// a file of its own, for nothing. A client cannot ask for that setting, so the relay finds out.
const (
	minBatch = 64   // messages; fewer are published one by one
	maxBatch = 1000 // as many as a server takes
	// One way is measured by as many messages and for as long, at least.
	minTrialMessages = 256
	// More single messages than this in flight are published no faster: they wait in the server, and with them what it
	// delivers from the same stream.
	maxSingleInFlight = 2048
	// A server that takes so many single messages a second does not sync each (measured: at most 7,700 if it does), and batches
	// would only cost it time. They are not tried until it has been slower for fastHoldTime.
	fastSingleRate = 12_000
	fastHoldTime   = 10 * time.Second
	minTrialTime   = 80 * time.Millisecond
	trialInterval  = time.Minute
	batchRetryBase = 2 * time.Second // after the first refused batch none is tried for so long; after each further one for twice as long
)

// pace compares both ways while there is a backlog.
type pace struct {
	fixed       bool          // by a test
	batches     bool          // the present way
	began       time.Time     // of the present measurement: at an ack; zero: it has not begun
	n           int           // messages acked since
	modes       [2]modeRate   // single messages, batches
	losses      int           // measurements, one after the other, by which the other way is the better one
	rechecks    int           // to single messages for another measurement, since they were last fast
	pause       time.Duration // from the last refused batch to the next trial
	fastAt      time.Time     // when single messages last reached fastSingleRate
	unsupported bool          // the stream takes no batches
}

type modeRate struct {
	rate float64 // messages per second, averaged; 0: not known
	at   time.Time
}

// window is how many messages may be in flight: few while single messages are only tried, since they are all on the way
// when the trial ends. The messages on the network come on top: for 100,000 a second, in a trial for a third of that.
func (p *pace) window(most int, roundTrip time.Duration) int {
	if p.batches {
		return most
	}
	travelling := int(roundTrip / (10 * time.Microsecond))
	most = min(most, maxSingleInFlight+travelling)
	if p.fixed || p.unsupported || p.modes[0].rate > 0 && !p.batchesWin() {
		return most
	}
	return min(most, max(minTrialMessages, p.n-minTrialMessages)+travelling/3)
}

// batchesWin reports whether batches are so much faster that they justify twice the work for the server.
func (p *pace) batchesWin() bool { return p.modes[1].rate > 1.5*p.modes[0].rate }

// staleAfter is the age at which the rate of single messages is measured again. A cold or busy machine can make them look slow, and
// batches then cost a third of the throughput. So a small lead of batches is checked soon, and less often with each confirmation.
func (p *pace) staleAfter() time.Duration {
	lead := p.modes[1].rate / p.modes[0].rate
	return time.Duration(min(float64(minTrialTime)*lead*lead*math.Pow(4, float64(p.rechecks)), float64(trialInterval)))
}

func (p *pace) index(batches bool) int {
	if batches {
		return 1
	}
	return 0
}

func (p *pace) switchTo(batches bool) {
	p.batches, p.began, p.n, p.losses = batches, time.Time{}, 0, 0
}

// idle: the reader has waited for events, and the measurements so far are void.
func (p *pace) idle() {
	p.began, p.n = time.Time{}, 0
	if !p.fixed && p.batches && p.modes[1].rate == 0 {
		p.switchTo(false) // a trial that does not end proves nothing
	}
}

// acked counts n messages that went one of the ways, and may change to the other.
func (p *pace) acked(batches bool, n int, now time.Time) {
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
		if p.losses++; p.losses > 1 { // a disk that stalls once is no reason
			p.switchTo(!batches)
		}
	}
}

// refused falls back to single messages after the server has refused a batch, and delays the next trial.
func (p *pace) refused(err error, now time.Time) {
	if p.fixed {
		return
	}
	p.unsupported = p.unsupported || atomicDisabled(err)
	if p.batches { // those that were on the way with it tell nothing new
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

// idle: see [pace.idle].
func (p *publisher) idle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.updatePace(func(time.Time) { p.s.pace.idle() })
}

const codeAtomicDisabled = 10174

// outgoing is a message that is to be published with others.
type outgoing struct {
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
	defer clear(open) // frees the payloads
	return p.writeAll(open, atomic)
}

// registerSent notes messages that are about to be published.
func (p *publisher) registerSent(list []outgoing, atomic bool) {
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

// writeAll hands messages to the connection. They have their headers only during that call, so that one map serves them all.
func (p *publisher) writeAll(list []outgoing, atomic bool) error {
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
func (p *publisher) takeBatch(last *nats.Msg) []outgoing {
	batch := p.batches[last]
	if batch != nil {
		delete(p.batches, last)
		p.batched -= len(batch)
		p.signalRoom()
	}
	return batch
}

// storedBatch notes the ack of a batch: its messages lie one after the other in the stream.
func (p *publisher) storedBatch(batch []outgoing, lastSeq uint64) {
	for i, o := range batch {
		o.it.streamSeq = lastSeq - uint64(len(batch)-1-i)
		p.stored(o.it)
	}
	p.s.stats.published.Add(int64(len(batch)))
	if !batch[0].it.leadsBatch {
		p.updatePace(func(now time.Time) { p.s.pace.acked(true, len(batch), now) })
	}
}

// failedBatch has each message published alone: one that the stream knows already is enough for a batch to be refused,
// and when its ack is lost it may be stored.
func (p *publisher) failedBatch(batch []outgoing, err error) {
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

// flushLocked is flush for a reader that is about to wait for room.
func (p *publisher) flushLocked() error {
	p.mu.Unlock()
	defer p.mu.Lock()
	return p.flush()
}
