package consume

import (
	"cmp"
	"slices"

	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/natsx/roster"
	"jetmesh/mesh/meshtype"
)

// notePostponement marks an ordered message whose wait its handler has planned. The mark lasts through the next run.
func (d *delivery) notePostponement(f *invoke.Failure) {
	if d.ordered == nil || d.r.sub.Budget != nil { // webhook endpoints report their own states
		return
	}
	d.ordered.hasFailed.Store(d.record != nil && d.record.Status == meshtype.RecordFailed)
	d.ordered.postponed.Store(isPostponed(f))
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
	for _, h := range heads {
		p.IDs = append(p.IDs, h.id)
		if h.hasFailed.Load() {
			p.FailedIDs = append(p.FailedIDs, h.id)
		}
	}
	p.Failed = len(p.FailedIDs)
	p.IDs = p.IDs[:min(p.Events, roster.MaxPostponedIDs)]
	p.FailedIDs = p.FailedIDs[:min(p.Failed, roster.MaxFailedIDs)]
	return p
}
