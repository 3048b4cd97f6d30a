package relay

import (
	"context"
	"time"

	"jetmesh/internal/retry"
)

// scheduleRepeat queues an item to be published again after a delay.
func (p *publisher) scheduleRepeat(it *item, after time.Duration) {
	it.notBefore = time.Now().Add(after)
	p.repeats = append(p.repeats, it)
	p.s.wake.signal()
}

// repeat marks events that the server rejected for good as failed, and retries the other failed publishes. It returns
// only when no repeat is queued, so the reader reads no new rows while the stream rejects earlier ones.
func (p *publisher) repeat(ctx context.Context) error {
	for {
		p.mu.Lock()
		parked, again := p.parked, p.repeats
		p.parked, p.repeats = nil, nil
		p.mu.Unlock()
		for _, r := range parked {
			if err := p.park(ctx, r.it, r.why); err != nil {
				return err
			}
		}
		if len(again) == 0 {
			return nil
		}
		for i, it := range again {
			retry.Sleep(ctx, time.Until(it.notBefore))
			if p.dropSettled(it) {
				continue
			}
			if err := p.send(ctx, it); err != nil {
				p.mu.Lock()
				p.repeats = append(p.repeats, again[i:]...)
				p.mu.Unlock()
				return err
			}
		}
	}
}

// dropSettled drops an item if its outcome has arrived although its publish was not acked.
func (p *publisher) dropSettled(it *item) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if it.row.settled {
		p.drop(it)
	}
	return it.row.settled
}

func (p *publisher) nextRepeat() (at time.Time, waiting bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.parked) > 0 {
		return time.Time{}, true
	}
	if len(p.repeats) == 0 {
		return time.Time{}, false
	}
	return p.repeats[0].notBefore, true
}

// mayPublish returns an error once the lease may have expired. After a reconnect to NATS, it waits until the failover
// watch has checked the stream. It returns an error if NATS may have lost messages, because a new session must look for
// them before it publishes.
func (s *session) mayPublish() error {
	if !s.lease.valid() {
		return errLeaseLost
	}
	if !s.failover.Reconnected() {
		return nil
	}
	if err := s.failover.Resume(); err != nil {
		return err
	}
	return s.mayPublish() // the lease may have expired during the wait
}
