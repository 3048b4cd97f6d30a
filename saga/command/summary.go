package command

import (
	"fmt"
	"hash/fnv"
	"iter"
	"time"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/view"
)

// A Filter selects commands; fields that are set must all match.
type Filter struct {
	Consumer, Type, AggregateType, AggregateID, IdempotencyKey, TraceID, Status string
	CreatedFrom, CreatedTo                                                      time.Time // CreatedFrom is inclusive, CreatedTo exclusive
}

// hash identifies the filter in a cursor, so that the cursor cannot be used with another filter.
func (f Filter) hash() uint64 {
	f.CreatedFrom = f.CreatedFrom.UTC()
	f.CreatedTo = f.CreatedTo.UTC()
	h := fnv.New64a()
	fmt.Fprintf(h, "%+q", []any{f.Consumer, f.Type, f.AggregateType, f.AggregateID, f.IdempotencyKey, f.TraceID, f.Status, f.CreatedFrom.String(), f.CreatedTo.String()})
	return h.Sum64()
}

func (f *Filter) matches(c *Command) bool {
	is := func(want, got string) bool { return want == "" || want == got }
	return is(f.Status, c.Status) && is(f.Consumer, c.Consumer) && is(f.Type, c.Type) && is(f.AggregateType, c.AggregateType) &&
		is(f.AggregateID, c.AggregateID) && is(f.IdempotencyKey, c.IdempotencyKey) && is(f.TraceID, c.TraceID) &&
		(f.CreatedFrom.IsZero() || !c.CreatedAt.Before(f.CreatedFrom)) && (f.CreatedTo.IsZero() || c.CreatedAt.Before(f.CreatedTo))
}

// A Summary is one group of the failure summary.
type Summary struct {
	Consumer, Type, AggregateType, Status string
	Total, Retryable, Exhausted           int
	LastUpdatedAt                         time.Time
}

// Summarize counts the failed and skipped commands that match, by consumer, type, aggregate type and status. A failed
// command is retryable while another attempt is planned. A skipped command counts until a few seconds after it expires.
func (v *View) Summarize(f Filter) ([]Summary, meshtype.Freshness) {
	v.mu.Lock()
	defer v.mu.Unlock()
	tally := &v.mirror.Data().tally
	if f.splitsGroups() {
		tally = &view.Tally{}
		for c := range v.tallyEntries(f.matches) {
			tally.Add(c)
		}
	}
	is := func(want, got string) bool { return want == "" || want == got }
	groups := tally.Summaries(v.tallyEntries(nil), func(k *view.TallyKey) bool {
		return is(f.Status, k.Status) && is(f.Consumer, k.Consumer) && is(f.Type, k.Type) && is(f.AggregateType, k.AggregateType)
	})
	list := make([]Summary, len(groups))
	for i, g := range groups {
		list[i] = Summary{g.Consumer, g.EventType, g.AggregateType, g.Status, g.Total, g.Retryable, g.Exhausted, g.LastUpdatedAt}
	}
	return list, v.freshness()
}

// An ExhaustedGroup describes the commands of one consumer and type that have no retries left.
type ExhaustedGroup struct {
	Total  int
	Since  time.Time // when the group's first command was exhausted
	Latest Command   // the most recently updated command, without its payload
}

// Exhausted groups the commands that have no retries left by consumer and type.
func (v *View) Exhausted() []ExhaustedGroup {
	l := v.rlockSorted()
	defer v.mu.RUnlock()
	var groups []ExhaustedGroup
	at := map[[2]string]int{}
	for _, c := range l.order {
		if c.Status != StatusFailed || !c.Exhausted {
			continue
		}
		key := [2]string{c.Consumer, c.Type}
		i, known := at[key]
		if !known {
			i = len(groups)
			at[key] = i
			groups = append(groups, ExhaustedGroup{Since: c.UpdatedAt})
		}
		g := &groups[i]
		g.Total++
		if c.UpdatedAt.Before(g.Since) {
			g.Since = c.UpdatedAt
		}
		if !c.UpdatedAt.Before(g.Latest.UpdatedAt) {
			g.Latest = c.Command
		}
	}
	return groups
}

// splitsGroups reports whether the filter can match only some commands of a summary group.
func (f *Filter) splitsGroups() bool {
	return f.AggregateID != "" || f.IdempotencyKey != "" || f.TraceID != "" || !f.CreatedFrom.IsZero() || !f.CreatedTo.IsZero()
}

// tallyEntries yields the commands that match, in the form that a tally counts. A nil matches selects all commands.
func (v *View) tallyEntries(matches func(*Command) bool) iter.Seq[view.Counted] {
	return func(yield func(view.Counted) bool) {
		for _, c := range v.mirror.Data().order {
			if (matches == nil || matches(&c.Command)) && !yield(c.tallyEntry()) {
				return
			}
		}
	}
}

func (c *entry) tallyEntry() view.Counted {
	return view.Counted{
		TallyKey:  view.TallyKey{Consumer: c.Consumer, Type: c.Type, AggregateType: c.AggregateType, Status: c.Status},
		Exhausted: c.Exhausted, UpdatedAt: c.UpdatedAt,
	}
}
