package consume

import (
	"math/rand/v2"
	"time"

	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/message/bounds"
	"jetmesh/mesh"
)

// This file builds the failure record that a run leaves. Those of OnExhausted are in exhaustion.go.

// currentRecord returns a copy of the failure record, or a new record.
func (a *facts) currentRecord(now time.Time) *meshtype.Record {
	rec := ledger.NewRecord(&a.event, a.sub.Name, now)
	rec.RetryCount = a.event.Failures
	rec.MaxRetries = a.sub.retries(&a.event)
	if a.record != nil {
		*rec = *a.record
		a.rememberReplay(rec)
		rec.MaxRetries = a.sub.retries(&a.event) // a failure record written by an operator may lack MaxRetries
		rec.Attempts = append([]mesh.Attempt(nil), a.record.Attempts...)
		if rec.Generation == a.event.Generation {
			// A record that was lost and recreated lacks the earlier failures.
			rec.RetryCount = max(rec.RetryCount, a.event.Failures)
		}
		if rec.Generation < a.event.Generation && rec.Status == meshtype.RecordDispatched {
			rec.RetriesBefore = rec.RetryCount // a handled event that is sent again gets its attempts anew
		}
		if rec.Generation < a.event.Generation && rec.Closed() {
			rec.Status = meshtype.RecordStarted // a result from before the latest replay must not apply to this run
		}
	}
	rec.Generation = a.event.Generation
	rec.UpdatedAt = now
	return rec
}

// recordAfter returns the failure record as it is after this attempt.
func (a *facts) recordAfter(res result, number int) *meshtype.Record {
	f, rec := res.failure, a.currentRecord(res.now)
	attempt := mesh.Attempt{Number: number, Generation: rec.Generation, Instance: a.instance, StartedAt: a.startedAt, Duration: res.took}
	rec.Inbox = ""
	if f == nil {
		attempt.ErrorMessage = bounds.Clip(a.note, bounds.MaxErrorText)
	}
	if f != nil {
		rec.FailingSince = a.failingSince(rec)
		if clash := a.clash.Load(); clash != nil {
			rec.ClashesWith = clash.earlier
		}
	}
	ledger.Conclude(rec, attempt, f, a.sub.Backoff)
	if f != nil && !f.Permanent && a.spared {
		a.keepRetrying(rec, f)
	}
	rec.WaitsInOutbox = a.shouldWaitInRow(rec)
	a.makeFunctionDue(rec, f)
	return rec
}

// shouldWaitInRow reports whether the relay sends the record's retry. A message must not stay unacked for hours, and
// only the relay can give tenants their turns. A carried event has no message of its own.
func (a *facts) shouldWaitInRow(rec *meshtype.Record) bool {
	needsRelay := (a.sub.FairBy != "" || a.isCarried) && !rec.NextRetryAt.IsZero()
	isLong := rec.NextRetryAt.Sub(rec.UpdatedAt) > bounds.DefaultBackoffCap && !a.abandoned.Load() // a hanging handler keeps its message
	return a.hasRow() && (needsRelay || isLong || ledger.InOvertime(rec))
}

// recordWithoutStart returns the record without the start of a run that does not count as an attempt, or nil if it has none.
func (a *facts) recordWithoutStart(now time.Time) *meshtype.Record {
	if a.record == nil || a.record.Starts == 0 {
		return nil
	}
	rec := a.currentRecord(now)
	rec.Starts--
	return rec
}

// isPostponed reports whether the application has asked for the wait.
func isPostponed(f *invoke.Failure) bool { return f != nil && f.Wait() == eventstate.WaitPostponed }

// recordAfterWait is recordWithoutStart for a postponed run. If the event has failed earlier, the record also says why it
// waits now, for the readers that have no row.
func (a *facts) recordAfterWait(f *invoke.Failure, now time.Time) *meshtype.Record {
	isOutdated := a.record != nil && (a.record.Generation != a.event.Generation || a.record.Exhausted)
	if isOutdated || f.Outage || a.sub.Budget != nil { // webhook endpoints report their own states
		return a.recordWithoutStart(now)
	}
	rec := a.currentRecord(now)
	changed := rec.Starts > 0
	rec.Starts = max(rec.Starts-1, 0)
	if rec.Status == meshtype.RecordFailed {
		changed = changed || rec.Wait != string(f.Wait()) // a new reason alone is not worth a write for each poll
		rec.Wait = string(f.Wait())
		rec.WaitReason = bounds.Clip(f.Text, bounds.MaxErrorText)
		rec.WaitsInOutbox = a.hasRow()
	}
	if isPostponed(f) && a.restartRetries(rec) || changed {
		return rec
	}
	return nil
}

// Within a subscription's RetryFor, a failure is counted and recorded as usual, but does not exhaust its event. See
// [ledger.InOvertime].

// attemptsKeptInOutage keeps an owner's records small, because all subscriptions share their bucket. The delivery log
// has the earlier attempts.
const attemptsKeptInOutage = 2

// retryFor returns the RetryFor that applies to the event. The writer's limit wins at the owner.
func (a *facts) retryFor() time.Duration {
	if a.event.MaxRetries != 0 {
		return 0
	}
	return a.sub.RetryFor
}

// withinRetryFor reports whether a run that begins now will be retried if it fails.
func (a *facts) withinRetryFor(now time.Time) bool {
	if a.retryFor() == 0 {
		return false
	}
	if a.record == nil && a.event.Failures == 0 {
		return true
	}
	rec := a.currentRecord(now)
	return rec.UpdatedAt.Sub(a.failingSince(rec)) < a.retryFor()
}

// failingSince returns when RetryFor began to run, for a record that does not count the present run yet. If the record
// was lost or never had room, the surplus failures tell the least time that has passed.
func (a *facts) failingSince(rec *meshtype.Record) time.Time {
	if a.retryFor() == 0 || !rec.FailingSince.IsZero() {
		return rec.FailingSince
	}
	waits := float64(ledger.SurplusFailures(rec) + 1)
	passed := min(waits*float64(a.sub.Backoff.Cap/2), float64(rec.UpdatedAt.Sub(a.event.Time)))
	return rec.UpdatedAt.Add(-time.Duration(max(passed, 0)))
}

// keepRetrying plans another attempt if the failure has exhausted the record.
func (a *facts) keepRetrying(rec *meshtype.Record, f *invoke.Failure) {
	if a.event.Source != "" {
		rec.Attempts = rec.Attempts[max(len(rec.Attempts)-attemptsKeptInOutage, 0):]
	}
	if !rec.Exhausted {
		return
	}
	delay := f.Delay
	if delay < 0 {
		// The last tenth of the cap is left for working off the backlog once the outage is over.
		longest := a.sub.Backoff.Cap
		delay = longest/2 + rand.N(longest*2/5+1)
	}
	rec.Exhausted = false
	rec.NextRetryAt = rec.UpdatedAt.Add(delay)
}

// restartRetries forgets the failures before a postponement, since the handler works again. Otherwise the scattered
// failures of a polling job would add up to an outage. It reports whether it has changed the record.
func (a *facts) restartRetries(rec *meshtype.Record) bool {
	if a.retryFor() == 0 || rec.RetryCount == rec.RetriesBefore {
		return false
	}
	rec.RetriesBefore = rec.RetryCount
	rec.FailingSince = time.Time{}
	return true
}

// lastAttempt returns the number of the attempt whose failure exhausts the event. A postponed run has a number too, but
// does not count towards the limit. Within RetryFor, the last attempt is the next one at the earliest.
func (a *facts) lastAttempt(now time.Time) int {
	failures := a.event.Failures
	if a.record != nil {
		rec := a.currentRecord(now)
		failures = rec.RetryCount - rec.RetriesBefore
	}
	if a.functionIsDue() {
		return a.attempt
	}
	left := max(a.sub.retries(&a.event)-failures-1, 0)
	if a.spared {
		left = max(left, 1)
	}
	return a.attempt + left
}
