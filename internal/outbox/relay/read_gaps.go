package relay

import (
	"cmp"
	"slices"
	"sync"
)

// seqGaps are the seqs behind the cursor for which the reader has seen no row. The transaction that took such a seq is
// either still open or has rolled back; which one is known only after every transaction open at that time has ended.
// Transactions are compared by id, so a writer must get its transaction id before it takes a seq. A plain insert would
// get the id a moment too late.
type seqGaps struct {
	mu   sync.Mutex
	list []seqGap
}

// A seqGap is a range of missing seqs.
type seqGap struct {
	from, to int64  // first and last missing seq
	horizon  uint64 // transactions from this id on began after the gap was seen; 0: not yet known
}

// maxSeqGaps bounds memory. Beyond it, neighbouring gaps are merged, which is safe: the rows between them are merely
// checked again.
const maxSeqGaps = 2_000

func (h *seqGaps) add(from, to int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.list = mergeGaps(append(h.list, seqGap{from: from, to: to}))
}

// mergeGaps merges neighbours in a sorted list until it has at most maxSeqGaps entries.
func mergeGaps(list []seqGap) []seqGap {
	for len(list) > maxSeqGaps {
		joined := list[:0]
		for i := 0; i < len(list); i += 2 {
			x := list[i]
			if i+1 < len(list) {
				y := list[i+1]
				x.to = y.to
				if x.horizon == 0 || y.horizon == 0 {
					x.horizon = 0
				} else {
					x.horizon = max(x.horizon, y.horizon)
				}
			}
			joined = append(joined, x)
		}
		list = joined
	}
	return list
}

// ranges returns the first and last seq of each range of missing seqs, as arguments for a query.
func (h *seqGaps) ranges() (from, to []int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, x := range h.list {
		from = append(from, x.from)
		to = append(to, x.to)
	}
	return from, to
}

// applyResult updates the gaps after a query that covered seqs up to upTo. found is the sorted seqs that now have a
// pending row. oldest is the oldest transaction id open just before the query. next is a transaction id assigned just
// before it, if any gap was unchecked. A gap is dropped once all transactions below its horizon have ended.
func (h *seqGaps) applyResult(found []int64, upTo int64, oldest, next uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var left []seqGap
	var rest []seqGap // ranges above upTo, which the query did not cover
	for _, x := range h.list {
		if x.to > upTo {
			rest = append(rest, seqGap{max(x.from, upTo+1), x.to, x.horizon})
			x.to = upTo
		}
		if x.horizon != 0 && x.horizon <= oldest {
			continue
		}
		if x.horizon == 0 {
			x.horizon = next
		}
		// Split the range of missing seqs around those that now have a row.
		i, _ := slices.BinarySearch(found, x.from)
		for ; i < len(found) && found[i] <= x.to; i++ {
			if found[i] > x.from {
				left = append(left, seqGap{x.from, found[i] - 1, x.horizon})
			}
			x.from = found[i] + 1
		}
		if x.from <= x.to {
			left = append(left, x)
		}
	}
	h.list = mergeGaps(append(left, rest...))
}

// lowest returns the lowest seq for which a row may still appear.
func (h *seqGaps) lowest() (seq int64, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.list) == 0 {
		return 0, false
	}
	return slices.MinFunc(h.list, func(a, b seqGap) int { return cmp.Compare(a.from, b.from) }).from, true
}

// hasUnchecked reports whether any range of missing seqs has not been queried yet, so that its horizon is unknown.
func (h *seqGaps) hasUnchecked() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.ContainsFunc(h.list, func(x seqGap) bool { return x.horizon == 0 })
}

func (h *seqGaps) empty() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.list) == 0
}
