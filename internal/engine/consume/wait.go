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

// isPlanned reports whether the application has asked for the wait.
func isPlanned(f *invoke.Failure) bool { return f != nil && f.Wait() == eventstate.WaitPostponed }

// recordWait is [delivery.undoStart] for a postponed run. If the event has failed earlier, it also replaces that failure
// with the reason of the wait.
func (d *delivery) recordWait(handlers context.Context, f *invoke.Failure) {
	rec := d.currentRecord()
	changed := rec.Starts > 0
	rec.Starts = max(rec.Starts-1, 0)
	if rec.Status == meshtype.RecordFailed && !f.Outage && d.r.sub.Budget == nil { // webhook endpoints report their own states
		changed = changed || rec.Wait != string(f.Wait())
		rec.Wait = string(f.Wait())
		rec.WaitsInOutbox = d.hasRow()
		rec.ErrorCode = f.Code
		rec.ErrorMessage = bounds.Clip(f.Text, bounds.MaxErrorText)
	}
	if isPlanned(f) && d.restartRetries(rec) {
		changed = true
	}
	if changed {
		d.amendRecord(handlers, rec)
	}
}

// waitReportInterval is how often an unchanged wait is reported again. A report may be lost, find its row locked, or go
// to a relay before 0.8.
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
	if d.ordered == nil || d.source() == "" {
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
	report.StartedAt = o.StartedAt
	return settlement{source: d.source(), outcome: report}
}
