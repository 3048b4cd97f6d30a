package sibling

import "sync/atomic"

// A Budget bounds the bytes of the messages that several subscriptions of a process hold together. A subscription may hold as much
// as is still free, so those that hang end up with equal parts and leave one more for the others. It is safe for concurrent use.
type Budget struct {
	Bytes int64

	held, members atomic.Int64
}

// minShare is what a subscription may hold even if the budget is spent. It may always hold one message.
const minShare = 128 << 10

// Join adds a subscription.
func (b *Budget) Join() { b.members.Add(1) }

// Leave removes a subscription, with the bytes that it still holds.
func (b *Budget) Leave(held int) {
	b.members.Add(-1)
	b.Add(-held)
}

// Add counts bytes that a subscription has taken, or given up if n is negative.
func (b *Budget) Add(n int) { b.held.Add(int64(n)) }

// Allows reports whether a subscription that holds so many bytes may take more.
func (b *Budget) Allows(held int) bool { return int64(held) < max(b.Bytes-b.held.Load(), minShare) }

// Portion is what one subscription may ask for at once. All of them may be asking at the same time.
func (b *Budget) Portion() int {
	return int(max((b.Bytes-b.held.Load())/max(b.members.Load(), 1), minShare))
}
