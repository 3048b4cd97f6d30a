package consume

import (
	"math/rand/v2"
	"time"

	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
)

// Within a subscription's RetryFor, a failure is counted and recorded as usual, but does not exhaust its event. See
// [ledger.InOvertime].

// attemptsKeptInOutage keeps an owner's records small, because all subscriptions share their bucket. The delivery log
// has the earlier attempts.
const attemptsKeptInOutage = 2

// retryFor returns the RetryFor that applies to the event. The writer's limit wins at the owner.
func (d *delivery) retryFor() time.Duration {
	if d.event.MaxRetries != 0 {
		return 0
	}
	return d.r.sub.RetryFor
}

// withinRetryFor reports whether a run that begins now will be retried if it fails.
func (d *delivery) withinRetryFor() bool {
	if d.retryFor() == 0 {
		return false
	}
	if d.record == nil && d.event.Failures == 0 {
		return true
	}
	rec := d.currentRecord()
	return rec.UpdatedAt.Sub(d.failingSince(rec)) < d.retryFor()
}

// failingSince returns when RetryFor began to run, for a record that does not count the present run yet. If the record
// was lost or never had room, the surplus failures tell the least time that has passed.
func (d *delivery) failingSince(rec *meshtype.Record) time.Time {
	if d.retryFor() == 0 || !rec.FailingSince.IsZero() {
		return rec.FailingSince
	}
	waits := float64(ledger.SurplusFailures(rec) + 1)
	passed := min(waits*float64(d.r.sub.Backoff.Cap/2), float64(rec.UpdatedAt.Sub(d.event.Time)))
	return rec.UpdatedAt.Add(-time.Duration(max(passed, 0)))
}

// keepRetrying plans another attempt if the failure has exhausted the record.
func (d *delivery) keepRetrying(rec *meshtype.Record, f *invoke.Failure) {
	if d.event.Source != "" {
		rec.Attempts = rec.Attempts[max(len(rec.Attempts)-attemptsKeptInOutage, 0):]
	}
	if !rec.Exhausted {
		return
	}
	delay := f.Delay
	if delay < 0 {
		// The last tenth of the cap is left for working off the backlog once the outage is over.
		longest := d.r.sub.Backoff.Cap
		delay = longest/2 + rand.N(longest*2/5+1)
	}
	rec.Exhausted = false
	rec.NextRetryAt = rec.UpdatedAt.Add(delay)
}

func (d *delivery) countOvertime(rec *meshtype.Record) {
	if d.spared && ledger.InOvertime(rec) || ledger.FunctionFails(rec) && d.r.meters.overtime != nil {
		d.r.meters.overtime.Inc()
	}
}

// restartRetries forgets the failures before a postponement, since the handler works again. Otherwise the scattered
// failures of a polling job would add up to an outage. It reports whether it has changed the record.
func (d *delivery) restartRetries(rec *meshtype.Record) bool {
	if d.retryFor() == 0 || rec.RetryCount == rec.RetriesBefore {
		return false
	}
	rec.RetriesBefore = rec.RetryCount
	rec.FailingSince = time.Time{}
	return true
}
