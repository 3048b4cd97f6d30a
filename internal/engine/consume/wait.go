package consume

import (
	"context"
	"time"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/eventstate"
	"jetmesh/mesh/meshtype"
)

// This file stores why an event waits after a run that was no attempt. An event that waits in its row says so in its
// outcome. The others report it, and a failure record has it for the readers that have no row.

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

// waitReportInterval is how often an unchanged wait is reported again. A report may be lost, or find its row locked.
const waitReportInterval = time.Minute

// A reportedWait is the last report on an ordered message.
type reportedWait struct {
	generation, attempt int
	kind                eventstate.Wait
	at                  time.Time
}

// reportWait returns the settlement of an event that waits in its process. Its outcome tells the row why, unless the row
// knows that already.
func (d *delivery) reportWait(o wire.Outcome) settlement {
	if d.ordered == nil || d.event.Source == "" || d.r.sub.Budget != nil {
		return settlement{}
	}
	last := &d.ordered.reported
	wait := reportedWait{o.Generation, o.Attempt, o.Wait, last.at}
	if wait == *last && time.Since(last.at) < waitReportInterval {
		return settlement{}
	}
	wait.at = time.Now()
	*last = wait
	report := wire.WaitReport(o.EventID, o.Generation, o.Attempt, o.Wait)
	report.Code = o.Code
	report.Message = o.Message
	if rec := d.record; !o.Wait.IsPlanned() && rec != nil && rec.ErrorCode != "" { // the event is still failing, for its last error
		report.Code = rec.ErrorCode
		report.Message = rec.ErrorMessage
	}
	report.StartedAt = o.StartedAt
	return settlement{source: d.event.Source, outcome: report}
}
