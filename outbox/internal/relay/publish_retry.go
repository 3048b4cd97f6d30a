package relay

import (
	"context"
	"time"

	"jetmesh/internal/retry"
)

// again plans another publish.
func (p *publisher) again(it *item, after time.Duration) {
	it.notBefore = time.Now().Add(after)
	p.repeats = append(p.repeats, it)
	p.s.wake.signal()
}

// repeat republishes due messages, and returns only when none is left: no more rows are read while the stream refuses those already read.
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

// dropSettled forgets an item whose outcome came although its publish was not acked.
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
