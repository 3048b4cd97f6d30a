package relay

import (
	"cmp"
	"context"
	"slices"
	"time"
)

// For a consumer with an ordered owner, the stream stores each aggregate's events in commit order. The trigger
// keep_commit_order makes that the order of their seqs, and three rules preserve it.
//
// First, only one event or atomic batch of an aggregate is in flight at a time. Later events queue in the gate until
// the stream is known to hold it, even if an ack is lost, the stream is full, or a duplicate must be verified. An event
// that can never be published is parked as failed, and the queue moves on.
//
// Second, the reader checks the gaps before it publishes newly read rows, because a row with a lower seq may have
// committed since the last check.
//
// Third, if a consumer has waiting rows from before it had an owner, its later rows wait behind them. The reader also
// checks the gaps before it reads waiting rows.
//
// Replays and events that an operator marks as failed are published outside this order.

// An aggregate identifies the events that must be published in order: those of one consumer and one entity.
type aggregate struct{ consumer, aggregateType, aggregateID string }

func (it *item) aggregate() aggregate {
	return aggregate{it.event.Consumer, it.event.AggregateType, it.event.AggregateID}
}

// An orderGate lets one event of an aggregate through at a time. The publisher's mutex guards it.
type orderGate struct {
	current map[aggregate]*item   // the event in flight or to be repeated; for a batch, its last event
	queues  map[aggregate][]*item // the events that wait behind current, in order
	queued  int
	ready   []*item // events that are now first in their aggregate, for sendReady to publish
	wake    chan struct{}
	closed  bool

	refusedAt time.Time // when a batch of an aggregate last failed
}

func newOrderGate() orderGate {
	return orderGate{current: map[aggregate]*item{}, queues: map[aggregate][]*item{}, wake: make(chan struct{}, 1)}
}

// holdBack queues an ordered item behind an earlier item of its aggregate. It blocks while the queues are full, unless
// a publish must be repeated: repeats are the caller's job, so blocking would deadlock.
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

// advanceGate lets the aggregate's next event through once an item is stored or dropped.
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
	queue = queue[1:]
	if len(queue) > 0 {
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

// closeGate stops the publishing of queued ordered events. The next session finds them in the table.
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
				p.room.Broadcast() // the reader may be waiting for events that will no longer be sent
				p.mu.Unlock()
				p.s.wake.signal()
				return // the next session reads the event from the table again
			}
			list := []outgoingMsg{{it, p.message(it)}}
			for _, next := range p.takeFollowers(it) {
				list = append(list, outgoingMsg{next, p.message(next)})
			}
			p.registerSent(list, len(list) > 1)
			p.mu.Unlock()
			if err := p.writeAll(list, len(list) > 1); err != nil {
				p.s.log.Debug().Err(err).Msg("sending failed")
			}
		}
	}
}

// publishInOrder publishes newly read rows. If any belongs to an ordered consumer, it first merges them in seq order
// with rows that have committed behind the cursor (see seqGaps), because those may have committed earlier.
func (r *reader) publishInOrder(ctx context.Context, items []*item) error {
	ordered := slices.ContainsFunc(items, func(it *item) bool { return it.publishable && r.routes.inOrder(it.event.Consumer) })
	for more := ordered; more && !r.seqGaps.empty(); {
		late, left, err := r.queryGaps(ctx)
		if err != nil {
			return err
		}
		n := len(items)
		more = left
		if more { // items with a higher seq than the last late commit wait for the next query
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

// readGapsIfOrdered processes the rows that have committed behind the cursor, if any of the consumers is ordered. Call
// it before reading their waiting rows.
func (r *reader) readGapsIfOrdered(ctx context.Context, consumers []string) error {
	for more := slices.ContainsFunc(consumers, r.routes.inOrder); more && !r.seqGaps.empty(); {
		var err error
		if _, more, err = r.readGaps(ctx); err != nil {
			return err
		}
	}
	return nil
}
