package sibling

import "sync/atomic"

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
