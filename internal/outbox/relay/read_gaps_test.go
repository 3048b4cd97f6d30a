package relay

import (
	"flag"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// The model: transactions get an id, then draw numbers, and end in any order. A reader advances
// over the numbers whose rows are visible and looks into the gaps it left.
type seqGapsModel struct {
	h       seqGaps
	cursor  int64
	nextXID uint64
	nextSeq int64
	open    map[uint64][]int64 // numbers drawn by open transactions
	visible []int64            // committed numbers, in order
	found   map[int64]int      // how often the reader found each row
}

func (m *seqGapsModel) snapshot() (oldest, next uint64) {
	oldest = m.nextXID
	for xid := range m.open {
		oldest = min(oldest, xid)
	}
	return oldest, m.nextXID
}

func (m *seqGapsModel) read(limit int) {
	i, _ := slices.BinarySearch(m.visible, m.cursor+1)
	for _, seq := range m.visible[i:min(len(m.visible), i+limit)] {
		if seq > m.cursor+1 {
			m.h.add(m.cursor+1, seq-1)
		}
		m.cursor = seq
		m.found[seq]++
	}
}

func (m *seqGapsModel) look() {
	from, to := m.h.ranges()
	var found []int64
	for i := range from {
		for _, seq := range m.visible {
			if seq >= from[i] && seq <= to[i] {
				found = append(found, seq)
			}
		}
	}
	slices.Sort(found)
	for _, seq := range found {
		m.found[seq]++
	}
	oldest, next := m.snapshot()
	m.h.applyResult(found, math.MaxInt64, oldest, next)
}

func (m *seqGapsModel) end(xid uint64, commit bool) {
	if commit {
		m.visible = append(m.visible, m.open[xid]...)
		slices.Sort(m.visible)
	}
	delete(m.open, xid)
}

func TestHolesLoseNoLateRowAndForgetEveryDeadNumber(t *testing.T) {
	// A gap forgotten one transaction too early shows within some 3,000 histories.
	flag.Set("rapid.checks", "10000")
	rapid.Check(t, func(t *rapid.T) {
		m := &seqGapsModel{nextXID: 1, nextSeq: 1, open: map[uint64][]int64{}, found: map[int64]int{}}
		pick := func(t *rapid.T) (uint64, bool) {
			if len(m.open) == 0 {
				return 0, false
			}
			var xids []uint64
			for xid := range m.open {
				xids = append(xids, xid)
			}
			slices.Sort(xids)
			return rapid.SampledFrom(xids).Draw(t, "xid"), true
		}
		t.Repeat(map[string]func(*rapid.T){
			"begin": func(t *rapid.T) { m.open[m.nextXID] = nil; m.nextXID++ },
			"draw": func(t *rapid.T) {
				if xid, ok := pick(t); ok {
					for range rapid.IntRange(1, 3).Draw(t, "n") {
						m.open[xid] = append(m.open[xid], m.nextSeq)
						m.nextSeq++
					}
				}
			},
			"commit": func(t *rapid.T) {
				if xid, ok := pick(t); ok {
					m.end(xid, true)
				}
			},
			"rollback": func(t *rapid.T) {
				if xid, ok := pick(t); ok {
					m.end(xid, false)
				}
			},
			"read": func(t *rapid.T) { m.read(rapid.IntRange(1, 5).Draw(t, "limit")) },
			"look": func(*rapid.T) { m.look() },
			"wake": func(*rapid.T) { m.read(3); m.look(); m.look() },
			"": func(t *rapid.T) {
				// No open transaction holds a seq below the one at which a new relay would start.
				lowest, any := m.h.lowest()
				for _, seqs := range m.open {
					for _, seq := range seqs {
						if seq <= m.cursor && (!any || seq < lowest) {
							t.Fatalf("number %d is open, the lowest hole is %d", seq, lowest)
						}
					}
				}
			},
		})
		for xid := range m.open {
			m.end(xid, xid%2 == 0)
		}
		m.read(len(m.visible))
		m.look() // learns the horizon
		m.look()
		m.look()
		for _, seq := range m.visible {
			if m.found[seq] != 1 {
				t.Fatalf("row %d was found %d times", seq, m.found[seq])
			}
		}
		if !m.h.empty() {
			t.Fatalf("holes left: %+v; want none", m.h.list)
		}
	})
}

func TestHolesAreBounded(t *testing.T) {
	t.Parallel()
	var h seqGaps
	for i := range int64(5 * maxSeqGaps) {
		h.add(10*i+1, 10*i+5)
	}
	if len(h.list) > maxSeqGaps {
		t.Errorf("%d holes", len(h.list))
	}
	from, to := h.ranges()
	i := 0
	for n := range int64(5 * maxSeqGaps) { // every number is still covered
		for to[i] < 10*n+1 {
			i++
		}
		if from[i] > 10*n+1 || to[i] < 10*n+5 {
			t.Fatalf("hole %d is lost", n)
		}
	}
}
