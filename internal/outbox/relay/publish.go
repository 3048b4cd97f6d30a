package relay

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/traffic"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/retry"
)

// A publisher keeps a window of publishes to the events stream in flight. A publish without an ack may or may not be
// stored, so the publisher repeats it with the same message id.
type publisher struct {
	s            *session
	routes       *routes
	recovery     *recovery
	lines        *lines
	streamFull   chan struct{} // signals the trimmer that the stream rejected a message because it is full
	acks         *ackTracker
	stream       jetstream.Stream
	dedupeWindow time.Duration
	verify       chan *item
	dbSlots      chan struct{} // semaphore for the duplicate checks that use Postgres
	done         sync.WaitGroup
	ctx          context.Context // context of the duplicate checks
	stop         context.CancelFunc

	mu           sync.Mutex
	room         *sync.Cond
	byMsg        map[*nats.Msg]*item         // single messages that await their ack
	batches      map[*nats.Msg][]outgoingMsg // atomic batches that await their ack, by last message
	batched      int                         // number of events in batches
	byID         map[string]*inFlightRow     // events that are in flight, await a repeat, or are still pending in their row
	bytes        int
	inFlightRows []*inFlightRow // acked events whose rows are not yet marked dispatching, in ack order
	marking      int            // number of rows whose update to dispatching is not yet committed
	repeats      []*item
	parked       []rejection
	closed       bool
	verifying    int           // number of duplicate acks being checked against the stream
	settleTime   time.Duration // moving average of the time from publish ack to settlement
	outcomes     traffic.Rate
	warnedAt     time.Time
	spans        publishSpans

	unsent []outgoingMsg // messages collected for the next flush; only the reader goroutine changes the slice
}

type rejection struct {
	it  *item
	why error
}

func newPublisher(ctx context.Context, s *session, routes *routes, recovery *recovery) (*publisher, error) {
	stream, err := s.m.JetStream().Stream(ctx, s.m.Names.EventsStream())
	if err != nil {
		return nil, fmt.Errorf("open stream %s: %w", s.m.Names.EventsStream(), err)
	}
	p := &publisher{s: s, routes: routes, recovery: recovery, streamFull: make(chan struct{}, 1), stream: stream,
		dedupeWindow: stream.CachedInfo().Config.Duplicates, dbSlots: make(chan struct{}, 4),
		verify: make(chan *item, s.cfg.MaxInFlight), byMsg: map[*nats.Msg]*item{}, batches: map[*nats.Msg][]outgoingMsg{}, byID: map[string]*inFlightRow{}}
	p.room = sync.NewCond(&p.mu)
	p.ctx, p.stop = context.WithCancel(context.WithoutCancel(ctx))
	p.acks, err = newAckTracker(s.m.Conn(), s.m.Names.EventsStream(), s.cfg.Grace,
		func(msg *nats.Msg, ack *jetstream.PubAck) { p.spans.stored(msg, p.acked(msg, ack), ack) }, p.onFailure)
	if err != nil {
		return nil, err
	}
	p.done.Go(p.acks.watch)
	p.done.Go(func() { s.failover.Run(p.ctx, p.acks.longestWait, p.acks.abandonAll) })
	// After a relay is killed, every event it had in flight is a duplicate that takes a round trip to verify. So a
	// distant server needs more workers.
	scale := s.toNATS.scale()
	for range 4 * scale * scale {
		p.done.Go(p.verifyLoop)
	}
	return p, nil
}

// inFlight reports whether an event is being published, or is published and not yet marked.
func (p *publisher) inFlight(id string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, known := p.byID[id]
	return known
}

// earlierInFlight reports whether an earlier generation of the event is in flight.
func (p *publisher) earlierInFlight(it *item) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	known := p.byID[it.event.ID]
	return known != nil && known.generation < it.event.Generation
}

// publish sends an item, waiting for room in the pipeline.
func (p *publisher) publish(ctx context.Context, it *item) error {
	store.WarnOfTenantHeader(ctx, &it.event) // for writers in SQL
	it.msgID = p.msgID(it)
	return p.send(ctx, it)
}

// msgID returns the id of an item's first publish.
func (p *publisher) msgID(it *item) string {
	id := it.event.MsgID()
	switch {
	case it.isReplay() && it.event.Generation > 0:
		id = p.replayID(it)
	case it.event.Republished:
		id = it.event.ID
	}
	if it.event.Republished {
		return wire.ResentID(id, it.streamSeq)
	}
	return id
}

// isRedelivery reports whether the item replaces a message that its owner has acked.
func (it *item) isRedelivery() bool {
	return it.tracked == store.TrackRedeliver || it.tracked == store.TrackHeld && it.publishedBefore
}

// isReplay reports whether the item goes to its owner alone, on the replay subject. That applies if an older generation
// was published before, or if only the owner's outcome is missing.
func (it *item) isReplay() bool {
	return it.event.Generation > 0 && it.publishedBefore || it.isRedelivery()
}

func (p *publisher) replayID(it *item) string {
	return wire.ReplayID(it.event.ID, p.ownerOf(it), it.event.Generation)
}

// ownerOf returns the subscription that owns the item's consumer. While a move replaces the owner's durable, it returns
// the last known name.
func (p *publisher) ownerOf(it *item) string {
	it.owner = cmp.Or(p.routes.subscription(it.event.Consumer), it.owner)
	return it.owner
}

func (p *publisher) subject(it *item) string {
	names := p.s.m.Names
	if it.isReplay() {
		return names.ReplaySubject(p.ownerOf(it), it.event.Consumer, it.event.Type)
	}
	return names.EventSubject(it.event.Consumer, it.event.Type)
}

func (p *publisher) send(ctx context.Context, it *item) error {
	msg := p.message(it)
	p.mu.Lock()
	if p.full(it) {
		if err := p.flushLocked(); err != nil {
			p.mu.Unlock()
			return err
		}
		stop := p.wakeOnCancel(ctx)
		for ctx.Err() == nil && (p.full(it) || p.inFlightMessages() > p.lowWater()) {
			p.room.Wait()
		}
		stop()
	}
	if ctx.Err() != nil {
		p.mu.Unlock()
		return ctx.Err()
	}
	if err := p.s.mayPublish(); err != nil {
		p.mu.Unlock()
		return err
	}
	p.track(it)
	if it.size == 0 {
		it.size = len(msg.Data) + 1024
		p.bytes += it.size
	}
	if it.tries > 0 {
		p.byMsg[msg] = it
		p.mu.Unlock()
		return p.writeAll([]outgoingMsg{{it, msg}}, false)
	}
	p.unsent = append(p.unsent, outgoingMsg{it, msg})
	p.mu.Unlock()
	if len(p.unsent) >= maxBatch {
		return p.flush()
	}
	return nil
}

// message builds an item's message. writeAll adds the headers.
func (p *publisher) message(it *item) *nats.Msg {
	if it.run != nil {
		return &nats.Msg{Subject: p.subject(it), Data: it.run}
	}
	return &nats.Msg{Subject: p.subject(it), Data: it.event.Payload}
}

func (p *publisher) window() int { return p.s.mode.window(p.s.cfg.MaxInFlight, p.s.toNATS.roundTrip()) }

func (p *publisher) awaitsMarks() bool { return len(p.inFlightRows)+p.marking >= maxUnmarked }

// full reports whether the item must wait for room in the pipeline. A new batch waits until there is room for a whole
// batch, because each batch costs the server one flush regardless of size.
func (p *publisher) full(it *item) bool {
	if p.awaitsMarks() {
		return true
	}
	n, limit := p.inFlightMessages(), p.window()
	if p.s.mode.batches && len(p.unsent) == 0 && limit >= minBatch {
		limit -= min(maxBatch, limit) - 1
	}
	return n > 0 && (n >= limit || it.size == 0 && p.bytes+len(it.event.Payload) > maxBytesInFlight)
}

func (p *publisher) inFlightMessages() int {
	return len(p.byMsg) + p.batched + len(p.unsent) + p.verifying
}

// lowWater is the level to which a full pipeline must drain before the reader resumes, so that the reader does not wake
// for every ack.
func (p *publisher) lowWater() int { return p.window() * 7 / 8 }

// signalRoom wakes the reader if it can continue.
func (p *publisher) signalRoom() {
	if p.inFlightMessages() <= p.lowWater() {
		p.room.Signal()
	}
}

// wakeOnCancel wakes the goroutines waiting for room when ctx ends.
func (p *publisher) wakeOnCancel(ctx context.Context) (stop func() bool) {
	return context.AfterFunc(ctx, func() {
		p.mu.Lock() // without the lock, a waiter could miss the broadcast
		defer p.mu.Unlock()
		p.room.Broadcast()
	})
}

// take removes a message from the pipeline.
func (p *publisher) take(msg *nats.Msg) (*item, bool) {
	it, ok := p.byMsg[msg]
	if ok {
		delete(p.byMsg, msg)
		p.signalRoom()
	}
	return it, ok
}

// release frees the item's share of the memory budget.
func (p *publisher) release(it *item) {
	p.bytes -= it.size
	it.size = 0
	it.event.Payload, it.event.Headers = nil, nil
	it.run = nil
	p.signalRoom()
}

// drop forgets an item whose row need not be marked as dispatching.
func (p *publisher) drop(it *item) {
	p.release(it)
	delete(p.byID, it.event.ID)
	if f := it.flight; f != nil && f.streamSeq.Load() == 0 {
		p.lines.tell(func(n *lineNews) { n.ended = append(n.ended, f) })
	}
}

// acked handles a publish ack. If the ack is for an atomic batch, it returns the batch.
func (p *publisher) acked(msg *nats.Msg, ack *jetstream.PubAck) (batch []outgoingMsg) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.s.health.publishFailures.acked()
	p.s.health.sends.End()
	if batch := p.takeBatch(msg); batch != nil {
		p.storedBatch(batch, ack.Sequence)
		return batch
	}
	it, ok := p.take(msg)
	if !ok {
		return nil // a late ack: the publish timed out and was repeated
	}
	p.updateMode(func(now time.Time) { p.s.mode.acked(false, 1, now) })
	it.streamSeq = ack.Sequence
	if ack.Duplicate {
		p.s.stats.duplicates.Add(1)
		p.verifying++
		p.verify <- it // never blocks: the channel's capacity is MaxInFlight
		return nil
	}
	p.s.stats.published.Add(1)
	p.stored(it)
	return nil
}

// stored records that the stream holds the event. The event stays in memory until its outcome arrives or its row is
// marked as dispatching.
func (p *publisher) stored(it *item) {
	p.s.failover.Stored(it.streamSeq, it.event.ID)
	if it.flight != nil {
		it.flight.streamSeq.Store(it.streamSeq)
	}
	if it.row.settled {
		p.drop(it)
		return
	}
	it.row.streamSeq = it.streamSeq
	it.row.publishedAt = time.Now()
	p.release(it)
	p.inFlightRows = append(p.inFlightRows, it.row)
}

// onFailure handles a failed publish. For an atomic batch, msg is its last message.
func (p *publisher) onFailure(msg *nats.Msg, err error) {
	p.spans.failed(msg, p.failed(msg, err), err)
}

func (p *publisher) failed(msg *nats.Msg, err error) (batch []outgoingMsg) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.s.health.publishFailures.failed(err, p.s.cfg.Grace)
	if batch := p.takeBatch(msg); batch != nil {
		p.failedBatch(batch, err)
		return batch
	}
	it, ok := p.take(msg)
	if !ok {
		return nil
	}
	it.tries++
	p.s.stats.publishErrors.Add(1)
	if isMessageError(err) {
		it.refusals++
		if it.refusals >= p.s.cfg.MaxAttempts {
			p.parked = append(p.parked, rejection{it, err})
			p.drop(it)
			p.s.wake.signal()
			return nil
		}
	}
	if natsconn.IsStreamFull(err) {
		select {
		case p.streamFull <- struct{}{}:
		default:
		}
	}
	p.s.stats.retried.Add(1)
	p.s.health.sends.Note(fmt.Errorf("events cannot be sent to NATS: %w", cmp.Or(p.s.health.storeError(), err)))
	if now := time.Now(); now.Sub(p.warnedAt) > 10*time.Second {
		p.warnedAt = now
		logging.Retry(p.s.log, err).Str("event_id", it.event.ID).Int("repeats", len(p.repeats)+1).AnErr("advice", p.s.Ready()).Msg("events cannot be sent to NATS, trying again")
	}
	p.scheduleRepeat(it, retry.Delay(it.tries, 50*time.Millisecond, 2*time.Second))
	return nil
}

// drain waits for outstanding publish acks, up to the ack timeout.
func (p *publisher) drain() {
	ctx, cancel := context.WithTimeout(context.Background(), ackTimeout)
	defer cancel()
	p.awaitAcks(ctx)
	p.mu.Lock()
	p.stop() // the next session republishes the duplicates that are still unverified
	// Ignore late acks.
	p.byMsg = map[*nats.Msg]*item{}
	p.batches = map[*nats.Msg][]outgoingMsg{}
	closed := p.closed
	p.closed = true
	p.mu.Unlock()
	if !closed {
		close(p.verify)
	}
	if err := p.acks.close(); err != nil {
		p.s.log.Debug().Err(err).Msg("cannot close the publisher")
	}
	p.done.Wait()
	p.spans.end()
}

// awaitAcks waits until every publish is acked or has failed. Call it after the reader has stopped.
func (p *publisher) awaitAcks(ctx context.Context) {
	defer p.wakeOnCancel(ctx)()
	p.mu.Lock()
	defer p.mu.Unlock()
	// These were never sent, but would count as in flight.
	p.unsent = nil
	for ctx.Err() == nil && (len(p.byMsg) > 0 || p.batched > 0 || p.verifying > 0) {
		p.room.Wait()
	}
}
