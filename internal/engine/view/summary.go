package view

import (
	"iter"

	"jetmesh/internal/engine/meshtype"
)

// Summarize counts the failed and skipped records that match, by consumer, event type, aggregate
// type and status. A failed record is retryable while another attempt is planned.
func (v *View) Summarize(f meshtype.RecordFilter) ([]meshtype.Summary, meshtype.Freshness) {
	v.mu.Lock()
	defer v.mu.Unlock()
	tally := &v.mirror.Data().tally
	if filtersByRecord(f) {
		tally = &Tally{}
		for c := range v.counted(func(r *meshtype.Record) bool { return recordMatches(f, r) }) {
			tally.Add(c)
		}
	}
	is := func(want, got string) bool { return want == "" || want == got }
	list := tally.Summaries(v.counted(nil), func(k *TallyKey) bool {
		return is(f.Subscription, k.Subscription) && is(f.Consumer, k.Consumer) && is(f.EventType, k.Type) &&
			is(f.AggregateType, k.AggregateType) && is(f.Status, k.Status) && !(f.OwnersOnly && v.isQueueLocked(k.Subscription))
	})
	return list, v.freshness()
}

// filtersByRecord reports whether f can match only part of a group, so that the precomputed tally cannot be used.
func filtersByRecord(f meshtype.RecordFilter) bool {
	return f.AggregateID != "" || f.IdempotencyKey != "" || f.TraceID != "" || !f.UpdatedFrom.IsZero() || !f.UpdatedTo.IsZero()
}

// counted yields the records that match, or all records if matches is nil.
func (v *View) counted(matches func(*meshtype.Record) bool) iter.Seq[Counted] {
	return func(yield func(Counted) bool) {
		for _, r := range v.mirror.Data().records {
			if (matches == nil || matches(&r.Record)) && !yield(r.counted()) {
				return
			}
		}
	}
}

func (r *cachedRecord) counted() Counted {
	return Counted{TallyKey{r.Subscription, r.Consumer, r.EventType, r.AggregateType, r.Status}, r.Exhausted, r.UpdatedAt}
}
