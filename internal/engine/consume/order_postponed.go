package consume

import (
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
	var p roster.Postponed
	for _, ln := range o.lanes.byKey {
		head, behind := ln.current, len(ln.queue)
		if head == nil && behind > 0 {
			head = ln.queue[0]
			behind--
		}
		if head == nil || !head.postponed.Load() {
			continue
		}
		p.Events++
		p.Followers += behind
		if head.hasFailed.Load() {
			p.Failed++
		}
	}
	if p.Events == 0 {
		return nil
	}
	return &p
}
