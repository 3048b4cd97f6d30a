package view

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/engine/meshtype"
)

// A Tally keeps running counts of failed and skipped events or commands by group, so that a summary needs no scan. It
// is not safe for concurrent use.
type Tally struct{ groups map[TallyKey]*groupCount }

// A TallyKey identifies a group.
type TallyKey struct{ Subscription, Consumer, Type, AggregateType, Status string }

type groupCount struct {
	total, retryable, exhausted int
	last                        time.Time
	stale                       bool // the newest member was removed, so last must be recomputed
}

// A Counted is an event or command in a [Tally]. It is ignored unless it is failed or skipped.
type Counted struct {
	TallyKey
	Exhausted bool
	UpdatedAt time.Time
}

func (c *Counted) counts() bool {
	return c.Status == meshtype.RecordFailed || c.Status == meshtype.RecordSkipped
}

// Add counts c in its group.
func (t *Tally) Add(c Counted) {
	if !c.counts() {
		return
	}
	g := t.groups[c.TallyKey]
	if g == nil {
		if t.groups == nil {
			t.groups = map[TallyKey]*groupCount{}
		}
		g = &groupCount{}
		t.groups[c.TallyKey] = g
	}
	g.count(&c, 1)
	if c.UpdatedAt.After(g.last) {
		g.last = c.UpdatedAt
	}
}

// Remove undoes [Tally.Add].
func (t *Tally) Remove(c Counted) {
	g := t.groups[c.TallyKey]
	if g == nil || !c.counts() {
		return
	}
	g.count(&c, -1)
	if g.total == 0 {
		delete(t.groups, c.TallyKey)
	}
	g.stale = g.stale || !c.UpdatedAt.Before(g.last)
}

func (g *groupCount) count(c *Counted, n int) {
	g.total += n
	switch {
	case c.Exhausted:
		g.exhausted += n
	case c.Status == meshtype.RecordFailed:
		g.retryable += n
	}
}

// Summaries returns the groups that want accepts, merged across subscriptions. all must yield every counted item; it is
// scanned only after a group's newest member was removed.
func (t *Tally) Summaries(all iter.Seq[Counted], want func(*TallyKey) bool) []meshtype.Summary {
	t.refresh(all)
	sums := map[TallyKey]*meshtype.Summary{}
	for key, g := range t.groups {
		if !want(&key) {
			continue
		}
		key.Subscription = ""
		s := sums[key]
		if s == nil {
			s = &meshtype.Summary{Consumer: key.Consumer, EventType: key.Type, AggregateType: key.AggregateType, Status: key.Status}
			sums[key] = s
		}
		s.Total += g.total
		s.Retryable += g.retryable
		s.Exhausted += g.exhausted
		if g.last.After(s.LastUpdatedAt) {
			s.LastUpdatedAt = g.last
		}
	}
	list := make([]meshtype.Summary, 0, len(sums))
	for _, s := range sums {
		list = append(list, *s)
	}
	slices.SortFunc(list, func(a, b meshtype.Summary) int {
		return cmp.Or(strings.Compare(a.Consumer, b.Consumer), strings.Compare(a.EventType, b.EventType),
			strings.Compare(a.AggregateType, b.AggregateType), strings.Compare(a.Status, b.Status))
	})
	return list
}

func (t *Tally) refresh(all iter.Seq[Counted]) {
	stale := false
	for _, g := range t.groups {
		if g.stale {
			g.last = time.Time{}
			stale = true
		}
	}
	if !stale {
		return
	}
	for c := range all {
		if g := t.groups[c.TallyKey]; g != nil && g.stale && c.UpdatedAt.After(g.last) {
			g.last = c.UpdatedAt
		}
	}
	for _, g := range t.groups {
		g.stale = false
	}
}
