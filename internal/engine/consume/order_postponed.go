package consume

import (
	"cmp"
	"slices"
	"strings"

	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/natsx/roster"
	"jetmesh/mesh/meshtype"
)

// notePostponement marks an ordered message whose wait its handler has planned. The mark lasts through the next run. An
// event with a failure is counted as retrying instead.
func (d *delivery) notePostponement(f *invoke.Failure) {
	if d.ordered == nil {
		return
	}
	planned := f != nil && invoke.Cause(f) != nil && f.Postponed && !f.Outage && !f.NotCalled && !strings.HasPrefix(f.Code, "webhook_")
	d.ordered.postponed.Store(planned && (d.record == nil || d.record.Status != meshtype.RecordFailed))
}

// postponed describes the marked messages, or returns nil.
func (o *order) postponed() *roster.Postponed {
	o.r.slots.mu.Lock()
	defer o.r.slots.mu.Unlock()
	var heads []*orderedMsg
	followers := 0
	for _, ln := range o.lanes.byKey {
		head, behind := ln.current, len(ln.queue)
		if head == nil && behind > 0 {
			head = ln.queue[0]
			behind--
		}
		if head != nil && head.postponed.Load() {
			heads = append(heads, head)
			followers += behind
		}
	}
	if len(heads) == 0 {
		return nil
	}
	slices.SortFunc(heads, func(a, b *orderedMsg) int { return cmp.Compare(a.seq, b.seq) })
	p := &roster.Postponed{Events: len(heads), Followers: followers}
	for _, h := range heads[:min(len(heads), roster.MaxPostponedIDs)] {
		p.IDs = append(p.IDs, h.id)
	}
	return p
}
