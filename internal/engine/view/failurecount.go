package view

import (
	"maps"

	"jetmesh/mesh/meshtype"
)

// failureCount counts a subscription's failed attempts since a [View] was first current.
type failureCount struct {
	attempts  int64
	exhausted int64 // failed attempts that exhausted their event
}

// countFailure compares a record with its previous version. Either may be nil. The caller holds v.mu.
func (v *View) countFailure(old, rec *cachedRecord) {
	if rec == nil || rec.Marked {
		return
	}
	n := min(rec.RetryCount, 1) // a new record may include failures that the event's row counted earlier
	if old != nil {
		n = rec.RetryCount - old.RetryCount
	}
	if n <= 0 {
		return
	}
	c := v.failures[rec.Subscription]
	c.attempts += int64(n)
	if rec.Exhausted {
		c.exhausted++
	}
	v.failures[rec.Subscription] = c
}

// Handled returns a counter for each durable, by subscription, that rises when an event is handled. Only the difference
// between two calls with one view is meaningful. The counter can dip while a retry is due but not delivered.
func (v *View) Handled(durables []*meshtype.Durable) map[string]int64 {
	parked := v.Parked()
	v.mu.Lock()
	failures := maps.Clone(v.failures)
	v.mu.Unlock()
	handled := make(map[string]int64, len(durables))
	for _, d := range durables {
		failed := failures[d.Subscription]
		// Each delivery is running, has failed or was handled. An event that waits for its retry is unacked, but not running.
		unhandled := failed.attempts - int64(parked[d.Subscription])
		if d.Ordered { // an ordered subscription retries without a redelivery
			unhandled = failed.exhausted
		}
		handled[d.Subscription] = int64(d.Deliveries) - int64(d.AckPending) - unhandled
	}
	return handled
}
