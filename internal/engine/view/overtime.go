package view

import (
	"cmp"
	"time"

	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
)

// Overtime describes a subscription's events that only its RetryFor or a failing OnExhausted keeps from being exhausted.
type Overtime struct {
	Events    int
	Functions int       // of these events, those whose OnExhausted fails
	Since     time.Time // the first failure of the oldest
	// Approaching has the first failure of each event that has attempts left, but has failed outageFailures times.
	Approaching []time.Time
}

// outageFailures is how often an event must fail before it can be the sign of an outage.
const outageFailures = 5

func approachesOvertime(r *meshtype.Record) bool {
	retrying := r.Status == meshtype.RecordFailed && !r.Exhausted && !r.FailingSince.IsZero()
	return retrying && r.RetryCount-r.RetriesBefore >= outageFailures && !ledger.InOvertime(r)
}

// Add counts a record, if its event is one of them.
func (o *Overtime) Add(r *meshtype.Record) {
	if approachesOvertime(r) {
		o.Approaching = append(o.Approaching, r.FailingSince)
	}
	if !ledger.InOvertime(r) {
		return
	}
	since := cmp.Or(r.FailingSince, r.OnExhausted.Since)
	if o.Events == 0 || since.Before(o.Since) {
		o.Since = since
	}
	if ledger.FunctionFails(r) {
		o.Functions++
	}
	o.Events++
}

// Overtime returns the overtime of each subscription that has some.
func (v *View) Overtime() map[string]Overtime {
	v.mu.Lock()
	defer v.mu.Unlock()
	all := map[string]Overtime{}
	for _, r := range v.mirror.Data().records {
		if ledger.InOvertime(&r.Record) || approachesOvertime(&r.Record) {
			o := all[r.Subscription]
			o.Add(&r.Record)
			all[r.Subscription] = o
		}
	}
	return all
}
