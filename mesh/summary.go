package mesh

import (
	"iter"

	"jetmesh/internal/tally"
)

// A Summary counts the failed or skipped events of one Consumer, EventType, AggregateType and Status. Its other fields
// are Total, Retryable, Exhausted and LastUpdatedAt.
type Summary = tally.Summary

// Summarize counts the failed and skipped records that match, by consumer, event type, aggregate
// type and status. A failed record is retryable while another attempt is planned.
func (v *View) Summarize(f RecordFilter) ([]Summary, Freshness) {
	v.mu.Lock()
	defer v.mu.Unlock()
	totals := &v.tally
	if f.byRecord() {
		totals = &tally.Tally{}
		for c := range v.counted(f.matches) {
			totals.Add(c)
		}
	}
	is := func(want, got string) bool { return want == "" || want == got }
	list := totals.Summaries(v.counted(nil), func(k *tally.TallyKey) bool {
		return is(f.Subscription, k.Subscription) && is(f.Consumer, k.Consumer) && is(f.EventType, k.Type) &&
			is(f.AggregateType, k.AggregateType) && is(f.Status, k.Status) && !(f.OwnersOnly && v.isTapLocked(k.Subscription))
	})
	return list, v.freshness()
}

// byRecord reports whether the records of one group need not all match.
func (f RecordFilter) byRecord() bool {
	return f.AggregateID != "" || f.IdempotencyKey != "" || f.TraceID != "" || !f.UpdatedFrom.IsZero() || !f.UpdatedTo.IsZero()
}

// counted are the records that match; nil: all.
func (v *View) counted(matches func(*Record) bool) iter.Seq[tally.Counted] {
	return func(yield func(tally.Counted) bool) {
		for _, r := range v.records {
			if (matches == nil || matches(&r.Record)) && !yield(r.counted()) {
				return
			}
		}
	}
}

func (r *viewed) counted() tally.Counted {
	key := tally.TallyKey{Subscription: r.Subscription, Consumer: r.Consumer, Type: r.EventType, AggregateType: r.AggregateType, Status: r.Status}
	return tally.Counted{TallyKey: key, Exhausted: r.Exhausted, UpdatedAt: r.UpdatedAt}
}
