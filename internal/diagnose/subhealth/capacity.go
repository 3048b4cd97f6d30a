package subhealth

import (
	"time"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/roster"
)

// nearLimit is the share of a Limit from which it counts as reached. The processes' figures are averages, and not equally old.
const nearLimit = 0.8

// noteLimitUse adds a running process's use of its subscription's Limit.
func (f *Facts) noteLimitUse(sub *roster.SubscriptionInfo) {
	if sub.Load == nil {
		return
	}
	use := f.limitUse[sub.Name]
	if sub.LimitConcurrency > 0 {
		use.concurrency += sub.Load.Busy / float64(sub.LimitConcurrency)
	}
	if sub.LimitRate > 0 && sub.LimitPer <= time.Minute { // the last minute says little about a longer period
		use.rate += float64(sub.Load.Runs) * sub.LimitPer.Minutes() / float64(sub.LimitRate)
	}
	f.limitUse[sub.Name] = use
}

// A limitUse has the shares of a Limit that all processes use together.
type limitUse struct{ concurrency, rate float64 }

// BacklogRemedy says how a subscription can handle more events. It returns usual unless its order or its Limit rules that out.
func (f *Facts) BacklogRemedy(d *meshtype.Durable, usual string) string {
	if d == nil {
		return usual
	}
	switch use := f.limitUse[d.Subscription]; {
	case use.rate >= nearLimit:
		return "it has reached its Limit: raise the Limit's Rate, if the system that it calls allows that"
	case use.concurrency >= nearLimit:
		return "it has reached its Limit: find out why the handler is slow, or raise the Limit's Concurrency"
	case d.Ordered:
		return "find out why the handler is slow; if the events belong to many aggregates, raise its Concurrency or Limit, or run more processes"
	}
	return usual
}
