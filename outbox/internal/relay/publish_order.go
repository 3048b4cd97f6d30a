package relay

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// Events of a consumer whose owner is ordered are stored in the stream in the order of their
// commits, aggregate by aggregate, as far as the writer serialises the aggregate: by a lock on its
// row, or a check of its version, so that of two transactions the second draws its number after
// the first has committed. Then the order of the numbers is that of the commits, and it is kept:
//
//   - Of an aggregate one event, or one atomic batch, is on its way at a time. Until the stream is known to hold it the
//     next ones queue here, whatever becomes of its publish: an ack that is lost, a stream that is
//     full, a duplicate that has to be verified. What can never be published is parked as failed, and
//     the next ones go on.
//   - A row with a higher number is published only after a look into the gaps, since one with a lower
//     number may have been committed before it and after the last look.
//   - While rows wait that were written before the consumer had an owner, later ones wait behind them; of
//     those, too, none is read before a look into the gaps.
//
// Replays, and what an operator fails by hand, are published when the operator says.

// An aggregate is the unit of ordering.
type aggregate struct{ consumer, aggregateType, aggregateID string }

func (it *item) aggregate() aggregate {
	return aggregate{it.event.Consumer, it.event.AggregateType, it.event.AggregateID}
}

// A gate lets one event of an aggregate through at a time. The publisher's mutex guards it.
type gate struct {
	current map[aggregate]*item   // on its way, or to be repeated; of a batch the last one
	queues  map[aggregate][]*item // the next ones, in order
	queued  int
	ready   []*item // have become the one that goes through
	wake    chan struct{}
	closed  bool

	refusedAt time.Time // when a batch of an aggregate last failed
}

func newGate() gate {
	return gate{current: map[aggregate]*item{}, queues: map[aggregate][]*item{}, wake: make(chan struct{}, 1)}
}

// holdBack queues an item of an ordered consumer behind an earlier one of its aggregate. While too
// much is queued it waits; but not while something is to be repeated, which its caller does.
func (p *publisher) holdBack(ctx context.Context, it *item) (held bool, err error) {
	if !it.ordered {
		return false, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	key := it.aggregate()
	if p.gate.current[key] == it {
		return false, nil
	}
	if p.gate.current[key] == nil {
		p.gate.current[key] = it
		return false, nil
	}
	crowded := func() bool {
		return p.endErr == nil && len(p.repeats) == 0 && len(p.parked) == 0 &&
			(p.gate.queued >= p.s.cfg.MaxInFlight || p.awaitsMarks() || p.bytes+len(it.event.Payload) > maxBytesInFlight)
	}
	if crowded() {
		if err := p.flushLocked(); err != nil {
			return false, err
		}
		stop := p.wakeOnCancel(ctx)
		for ctx.Err() == nil && crowded() && p.gate.current[key] != nil {
			p.room.Wait()
		}
		stop()
	}
	if p.gate.current[key] == nil {
		p.gate.current[key] = it
		return false, nil
	}
	p.track(it)
	it.size = len(it.event.Payload) + 1024
	p.bytes += it.size
	p.gate.queues[key] = append(p.gate.queues[key], it)
	p.gate.queued++
	return true, nil
}

// advanceGate lets the next event of an aggregate through, once an item's publish has a result.
func (p *publisher) advanceGate(it *item) {
	if !it.ordered {
		return
	}
	key := it.aggregate()
	if p.gate.current[key] != it {
		return
	}
	delete(p.gate.current, key)
	queue := p.gate.queues[key]
	if len(queue) == 0 || p.gate.closed {
		return
	}
	next := queue[0]
	if queue = queue[1:]; len(queue) > 0 {
		p.gate.queues[key] = queue
	} else {
		delete(p.gate.queues, key)
	}
	p.gate.queued--
	p.gate.current[key] = next
	p.gate.ready = append(p.gate.ready, next)
	select {
	case p.gate.wake <- struct{}{}:
	default:
	}
}

// closeGate lets nothing more through; the next session finds the queued events in the table.
func (p *publisher) closeGate() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.gate.closed {
		p.gate.closed = true
		close(p.gate.wake)
	}
}

// sendReady sends the events that are now first in their aggregates.
func (p *publisher) sendReady() {
	for range p.gate.wake {
		for {
			p.mu.Lock()
			if p.gate.closed || len(p.gate.ready) == 0 {
				p.mu.Unlock()
				break
			}
			it := p.gate.ready[0]
			p.gate.ready = p.gate.ready[1:]
			if it.row.settled {
				p.drop(it)
				p.mu.Unlock()
				continue
			}
			if err := p.s.mayPublish(); err != nil {
				p.endErr = err
				p.room.Broadcast() // the reader, who may wait for what is not sent any more
				p.mu.Unlock()
				p.s.wake.signal()
				return // the session ends, and the next one finds it in the table
			}
			list := []outgoing{{it, p.message(it)}}
			for _, next := range p.takeFollowers(it) {
				list = append(list, outgoing{next, p.message(next)})
			}
			p.registerSent(list, len(list) > 1)
			p.mu.Unlock()
			if err := p.writeAll(list, len(list) > 1); err != nil {
				p.s.log.Debug().Err(err).Msg("publish failed")
			}
		}
	}
}

// publishInOrder publishes rows that were read next, each at its place among those that have come into the gaps meanwhile, if
// one of them is of an ordered consumer: a row in a gap may have been committed before them, and between two of them.
func (r *reader) publishInOrder(ctx context.Context, items []*item) error {
	ordered := slices.ContainsFunc(items, func(it *item) bool { return it.publishable && r.routes.inOrder(it.event.Consumer) })
	for more := ordered; more && !r.seqGaps.empty(); {
		late, left, err := r.queryGaps(ctx)
		if err != nil {
			return err
		}
		n := len(items)
		if more = left; more { // what lies above the last one waits for the rest of them
			n, _ = slices.BinarySearchFunc(items, late[len(late)-1].seq, func(it *item, seq int64) int { return cmp.Compare(it.seq, seq) })
		}
		portion := append(late, items[:n]...)
		items = items[n:]
		slices.SortFunc(portion, func(a, b *item) int { return cmp.Compare(a.seq, b.seq) })
		if err := r.publish(ctx, portion); err != nil {
			return err
		}
	}
	return r.publish(ctx, items)
}

// readGapsIfOrdered sets aside the rows that appeared in the gaps before waiting rows of an ordered consumer are read.
func (r *reader) readGapsIfOrdered(ctx context.Context, consumers []string) error {
	for more := slices.ContainsFunc(consumers, r.routes.inOrder); more && !r.seqGaps.empty(); {
		var err error
		if _, more, err = r.readGaps(ctx); err != nil {
			return err
		}
	}
	return nil
}

// One event per round trip is slow for a busy aggregate. An atomic batch keeps the order too, since the stream never
// stores one of its messages without the earlier ones.
const (
	batchCost   = 4 * time.Millisecond   // the server's time for a batch of any size
	publishCost = 100 * time.Microsecond // of a single publish and its ack, beside the round trip
)

// takeFollowers removes the queued events that go in one batch with the first of their aggregate. It takes none where single
// publishes are faster: those of different aggregates overlap, while the server takes batches one after the other.
func (p *publisher) takeFollowers(first *item) []*item {
	g, key := &p.gate, first.aggregate()
	queue := g.queues[key]
	n := min(len(queue), maxBatch-1, p.s.cfg.MaxInFlight-p.inFlightMessages()-1)
	saved := time.Duration(n) * (p.s.toNATS.roundTrip() + publishCost)
	if saved < time.Duration(len(g.current))*batchCost || p.s.pace.unsupported || time.Since(g.refusedAt) < batchRetryBase {
		return nil
	}
	// The server does not answer a batch with a message that is too large for the stream.
	limit := int(p.stream.CachedInfo().Config.MaxMsgSize)
	fits := func(it *item) bool { return !it.row.settled && (limit <= 0 || it.event.NeededMaxPayload() <= limit) }
	var followers []*item
	for _, it := range queue[:n] {
		if !fits(first) || !fits(it) {
			break
		}
		followers = append(followers, it)
	}
	if n = len(followers); n == 0 {
		return nil
	}
	if g.queues[key] = queue[n:]; n == len(queue) {
		delete(g.queues, key)
	}
	g.queued -= n
	g.current[key] = followers[n-1]
	first.leadsBatch = true
	p.signalRoom()
	return followers
}

// requeue takes back an aggregate's batch that was not acked. Its first event is repeated alone, and the others wait behind it again.
// Should the batch still arrive after that, the server refuses it for the duplicate.
func (p *publisher) requeue(batch []outgoing, err error) {
	g, first := &p.gate, batch[0].it
	key := first.aggregate()
	var queue []*item
	for _, o := range batch[1:] {
		queue = append(queue, o.it)
	}
	g.queued += len(queue)
	g.current[key], g.queues[key], g.refusedAt = first, append(queue, g.queues[key]...), time.Now()
	if atomicDisabled(err) {
		p.s.pace.refused(err, g.refusedAt)
	}
	first.leadsBatch = false
	first.tries++
	p.scheduleRepeat(first, 0)
	p.room.Broadcast()
}

func atomicDisabled(err error) bool {
	api, ok := errors.AsType[*jetstream.APIError](err)
	return ok && api.ErrorCode == codeAtomicDisabled
}
