package subhealth

import (
	"time"

	"jetmesh/internal/natsx/roster"
)

// outageAfter is how long an event may keep failing, while no other event succeeds, before that needs a person.
const outageAfter = 2 * time.Minute

// A workedAt sums up the [roster.Load.WorkedAt] of a subscription's processes.
type workedAt struct {
	latest  time.Time
	unknown bool // a running process reports none
}

func (f *Facts) noteWorkedAt(sub *roster.SubscriptionInfo, runs bool) {
	w := f.workedAt[sub.Name]
	switch {
	case sub.Load == nil || sub.Load.WorkedAt.IsZero():
		w.unknown = w.unknown || runs
	case sub.Load.WorkedAt.After(w.latest):
		w.latest = sub.Load.WorkedAt
	}
	f.workedAt[sub.Name] = w
}

// failingSince returns since when retrying events have failed, if that needs a person. Otherwise it returns zero.
func (s *subject) failingSince() (since time.Time) {
	o, worked := s.failures.Overtime, s.workedAt[s.sub.Name]
	if o.Events > 0 { // without RetryFor, exhausted events would now call for a person
		return o.Since
	}
	if worked.unknown || !s.Running[s.sub.Name] || s.waitsOnPurpose() {
		return time.Time{}
	}
	for _, began := range o.Approaching {
		if !began.Before(worked.latest) && s.Now.Sub(began) >= outageAfter && (since.IsZero() || began.Before(since)) {
			since = began
		}
	}
	return since
}
