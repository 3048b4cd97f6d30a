package consume

import (
	"context"

	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/message/bounds"
)

// This file stores why an event waits after a run that was no attempt. An event that waits in its row says so in its
// outcome. A failure record has it for the readers that have no row.

// isPostponed reports whether the application has asked for the wait.
func isPostponed(f *invoke.Failure) bool { return f != nil && f.Wait() == eventstate.WaitPostponed }

// recordWait is [delivery.undoStart] for a postponed run. If the event has failed earlier, it also notes why it waits now.
func (d *delivery) recordWait(handlers context.Context, f *invoke.Failure) {
	isOutdated := d.record != nil && (d.record.Generation != d.event.Generation || d.record.Exhausted)
	if isOutdated || f.Outage || d.r.sub.Budget != nil { // webhook endpoints report their own states
		d.undoStart(handlers)
		return
	}
	rec := d.currentRecord()
	changed := rec.Starts > 0
	rec.Starts = max(rec.Starts-1, 0)
	if rec.Status == meshtype.RecordFailed {
		changed = changed || rec.Wait != string(f.Wait()) // a new reason alone is not worth a write for each poll
		rec.Wait = string(f.Wait())
		rec.WaitReason = bounds.Clip(f.Text, bounds.MaxErrorText)
		rec.WaitsInOutbox = d.hasRow()
	}
	if isPostponed(f) && d.restartRetries(rec) {
		changed = d.record != nil || d.r.ledger.HasRoom(handlers, d.r.bus.Log)
	}
	if changed {
		d.amendRecord(handlers, rec)
	}
}
