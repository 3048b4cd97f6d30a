package relay

import (
	"cmp"
	"slices"
	"sync"
)

// seqGaps are the numbers behind the cursor that no row was seen for: drawn by a transaction that
// is still open, or that rolled back. Which of the two cannot be known, until every
// transaction that was open at the time has ended. They are told by their ids, so one must have its id before it draws a
// number; a plain insert would get it a moment later, with its first change.
type seqGaps struct {
	mu   sync.Mutex
	list []seqGap
}

// A seqGap is a range of numbers.
type seqGap struct {
	from, to int64  // both inclusive
	horizon  uint64 // transactions from this id on began after the gap was seen; 0: not yet known
}

// maxSeqGaps bounds the memory; beyond it neighbours are joined, which only means that rows
// between them, long dealt with, are looked at again.
const maxSeqGaps = 2_000

func (h *seqGaps) add(from, to int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.list = mergeGaps(append(h.list, seqGap{from: from, to: to}))
}

// mergeGaps joins neighbours, which are in order, until there are few enough.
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

// ranges returns all gaps for a look into the table.
func (h *seqGaps) ranges() (from, to []int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, x := range h.list {
		from, to = append(from, x.from), append(to, x.to)
	}
	return from, to
}

// applyResult records the result of a look: found are the numbers up to lastSeqAtListing that have a pending row
// now, in order; oldest is the id of the oldest transaction that was open just before the look,
// next an id given out just before it, if there is a fresh gap. A gap whose transactions had all ended by then, and
// that still has no row, never will have one.
func (h *seqGaps) applyResult(found []int64, upTo int64, oldest, next uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var left []seqGap
	var rest []seqGap // not looked at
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
		// Remove the numbers that were found.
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

// lowest is the lowest number that may still come.
func (h *seqGaps) lowest() (seq int64, any bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.list) == 0 {
		return 0, false
	}
	return slices.MinFunc(h.list, func(a, b seqGap) int { return cmp.Compare(a.from, b.from) }).from, true
}

// hasUnchecked reports whether a gap has not been looked at yet.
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
