package subview

import (
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/meshtype"
)

// Of describes what NATS stores about a subscription. parked counts the retrying messages by subscription, and may be nil.
func Of(s *meshtype.SubscriptionState, parked map[string]int) client.Subscription {
	to := client.Subscription{Name: s.Name, Kind: client.SubscriptionKind(s.Kind), Consumers: s.Consumers}
	if to.Consumers == nil {
		to.Consumers = []string{}
	}
	if s.Floor != nil {
		to.Floor = int64(s.Floor.Seq)
	}
	if q := s.Queue; q != nil {
		to.Exists = true
		to.Paused = q.PausedUntil.After(time.Now())
		if to.Paused {
			to.PausedUntil = q.PausedUntil
		}
	}
	if d := s.Durable; d != nil {
		to.Exists = true
		to.Lag = int(d.Undelivered())
		to.AckPending = d.AckPending
		to.Floor = int64(d.AckFloor)
		to.Paused = d.Paused
		to.PausedUntil = d.PausedUntil.UTC()
		to.PausedBy = PausedBy(s)
		to.Ordered = d.Ordered
		to.FairBy = d.FairBy
		if d.FairQueue != nil {
			for _, t := range d.FairQueue.Tenants {
				to.Tenants = append(to.Tenants, client.TenantEvents{Tenant: t.Tenant, Events: t.Events})
			}
		}
		to.Parked = min(parked[s.Name], d.AckPending)
	}
	return to
}

// PausedBy returns who has paused a subscription, or "".
func PausedBy(sub *meshtype.SubscriptionState) string {
	if sub.Durable == nil || !sub.Durable.Paused || sub.Floor == nil {
		return ""
	}
	return sub.Floor.PausedBy
}

// Health converts a verdict.
func Health(h subhealth.Health) *client.SubscriptionHealth {
	to := &client.SubscriptionHealth{State: h.State, Level: h.Level, Waiting: h.Waiting, Retrying: h.Retrying, Exhausted: h.Exhausted, OldestAt: h.OldestAt}
	var conditions []client.HealthCondition
	for _, c := range h.Conditions {
		conditions = append(conditions, client.HealthCondition{State: c.State, Cause: causeOf(c), Level: c.Level, Evidence: c.Evidence, Remedy: c.Remedy, Since: c.Since.UTC()})
		to.Conditions = &conditions
	}
	return to
}

// causeOf lets the console word a condition in its own way.
func causeOf(c subhealth.Condition) string {
	switch {
	case c.Unhandled:
		return "no-handler"
	case c.Overtime:
		return "overtime"
	case c.InTime:
		return "long-runs"
	case c.TimedOut:
		return "timeouts"
	}
	return ""
}
