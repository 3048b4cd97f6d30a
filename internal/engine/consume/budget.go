package consume

import (
	"sync"
	"sync/atomic"
)

// A budgetShare is one runner's part of a memory budget that several subscriptions share.
type budgetShare struct {
	shared *Budget // nil if only message counts bound the runner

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

// A Budget bounds the total bytes of the messages that several subscriptions of one process hold. A subscription may
// hold as many bytes as are still free, so hung subscriptions end up with equal shares and leave one more share for the
// rest. It is safe for concurrent use.
type Budget struct {
	Bytes int64

	held, members atomic.Int64
}

// minBudgetBytes is the number of bytes that a subscription may hold even if the budget is spent. It may always hold one
// message.
const minBudgetBytes = 128 << 10

// Join adds a subscription.
func (b *Budget) Join() { b.members.Add(1) }

// Leave removes a subscription and releases the bytes that it still holds.
func (b *Budget) Leave(held int) {
	b.members.Add(-1)
	b.Add(-held)
}

// Add records that a subscription has taken n bytes, or released them if n is negative.
func (b *Budget) Add(n int) { b.held.Add(int64(n)) }

// Allows reports whether a subscription that already holds held bytes may take more.
func (b *Budget) Allows(held int) bool {
	return int64(held) < max(b.Bytes-b.held.Load(), minBudgetBytes)
}

// RequestLimit returns how many bytes one subscription may request at once, assuming that all of them request at the
// same time.
func (b *Budget) RequestLimit() int {
	return int(max((b.Bytes-b.held.Load())/max(b.members.Load(), 1), minBudgetBytes))
}
