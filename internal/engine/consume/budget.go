package consume

import (
	"sync"

	"jetmesh/internal/engine/sibling"
)

// A budgetShare is one runner's part of a memory budget that several subscriptions share.
type budgetShare struct {
	shared *sibling.Budget // nil if only message counts bound the runner

	mu      sync.Mutex
	joined  bool
	charged int // bytes of the runner's active deliveries
}

// join adds the runner to the budget. The returned function removes the runner and releases all its bytes, including
// those of unacked messages.
func (b *budgetShare) join() (leave func()) {
	if b.shared == nil {
		return func() {}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.joined = true
	b.shared.Join()
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.shared.Leave(b.charged)
		b.joined = false
		b.charged = 0
	}
}

// charge adds the size of a delivery's message to the budget, or subtracts it if sign is -1. It returns false, and
// changes nothing, if the runner has no budget or is not joined to it.
func (b *budgetShare) charge(d *delivery, sign int) bool {
	if b.shared == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.joined {
		return false
	}
	b.charged += sign * d.memory
	b.shared.Add(sign * d.memory)
	return true
}

func (b *budgetShare) held() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.charged
}

// allows reports whether the runner may hold more bytes.
func (b *budgetShare) allows() bool { return b.shared == nil || b.shared.Allows(b.held()) }

// withinBudget fits a pull request to the budget. maxBytes is 0 for no limit.
func (p *puller) withinBudget(batch, maxBytes int) (int, int) {
	budget := p.r.sub.Budget
	switch {
	case budget == nil:
		return batch, maxBytes
	case p.oversized:
		return 1, 0
	case maxBytes == 0:
		return batch, budget.RequestLimit()
	}
	return batch, min(maxBytes, budget.RequestLimit())
}
