package overview

import (
	"context"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/ops"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/meshtype"
)

// withOwnSubscriptions returns a snapshot that has only the subscriptions of a scope.
func withOwnSubscriptions(snap *snapshot.Snapshot, scope access.Scope) *snapshot.Snapshot {
	if scope == nil {
		return snap
	}
	own := *snap
	own.Subscriptions = slices.DeleteFunc(slices.Clone(snap.Subscriptions), func(sub meshtype.SubscriptionState) bool { return !ops.Owns(scope, &sub) })
	return &own
}

// addScoped runs a part of the overview, and keeps the causes about the subscribers of a scope.
func (s *Handlers) addScoped(o *draft, snap *snapshot.Snapshot, scope access.Scope, add func()) {
	before := len(o.causes)
	add()
	own := withOwnSubscriptions(snap, scope).Subscriptions
	kept := slices.DeleteFunc(o.causes[before:], func(c cause) bool {
		switch {
		case c.Consumer == "":
			return !slices.ContainsFunc(own, func(sub meshtype.SubscriptionState) bool { return sub.Name == c.Subscription })
		case c.Subscription == "":
			return !scope.Covers(c.Consumer)
		}
		return !scope.Covers(c.Consumer) || snap.Owners()[c.Consumer] != c.Subscription && !s.OwnsFailure(scope, c.Subscription, c.Consumer)
	})
	for i := range kept {
		kept[i].Command = commandOfTeam(&kept[i].Cause)
	}
	o.causes = o.causes[:before+len(kept)]
	o.Subscribers = append(o.Subscribers, scope...)
	slices.Sort(o.Subscribers)
	o.Subscribers = slices.Compact(o.Subscribers)
}

// commandOfTeam replaces a suggested command that needs an unscoped permission.
func commandOfTeam(c *client.Cause) string {
	switch verb, _, _ := strings.Cut(c.Command, " "); verb {
	case "trace":
		return "events show " + c.SampleId
	case "doctor", "recurring":
		return "events ls --subscriber " + c.Consumer
	}
	return c.Command
}

// scopedCauses adds a part of the overview for a caller who has its permission only for some subscribers. It reports
// whether the caller does.
func (s *Handlers) scopedCauses(ctx context.Context, o *draft, permission string, snap *snapshot.Snapshot, t *snapshot.Tally, facts *subhealth.Facts) bool {
	actor := access.ActorOf(ctx)
	scope := actor.ScopeOf(permission)
	switch {
	case scope == nil:
		return false
	case permission == access.ViewEvents:
		s.addScoped(o, snap, scope, func() {
			s.eventCauses(ctx, o, snap, t, facts)
			if !actor.May("outbox:relay:view") { // otherwise relayCauses has added them
				o.add(waitingConsumers(snap)...)
			}
		})
	case permission == access.ViewSubscriptions:
		s.addScoped(o, snap, scope, func() { subscriptionCauses(o, withOwnSubscriptions(snap, scope), facts) })
		o.add(sharedCauses(snap, scope, facts)...)
	default:
		return false
	}
	return true
}

// sharedCauses names the state of each subscription that a team shares with others, if that keeps the team's events from
// being handled. The evidence may describe the others' events.
func sharedCauses(snap *snapshot.Snapshot, scope access.Scope, facts *subhealth.Facts) (causes []cause) {
	for i := range snap.Subscriptions {
		sub := &snap.Subscriptions[i]
		own := slices.IndexFunc(sub.Consumers, func(name string) bool { return scope.Covers(name) })
		if sub.Durable == nil || own < 0 || ops.Owns(scope, sub) {
			continue
		}
		for _, c := range facts.Of(sub).Conditions {
			if c.State == subhealth.Paused || c.Level == subhealth.Attention && c.State != subhealth.Failing && c.State != subhealth.Retrying {
				causes = append(causes, codedCause(client.Cause{
					Kind: "subscription", Code: client.EventsWaiting, ErrorCode: "subscription_" + c.State, NeedsPerson: c.Level == subhealth.Attention,
					Subscription: sub.Name, Since: c.Since.UTC(), Command: "events ls --status waiting --subscriber " + sub.Consumers[own],
					Text:   sub.Name + ", which handles the events of " + sub.Consumers[own] + ", has the state " + c.State + ".",
					Remedy: "Ask somebody who has the rights for all its subscribers.",
				}))
				break
			}
		}
	}
	return causes
}

// unknownSubscribers returns a sentence if a team's rights name a subscriber that no service has started, as after a typo.
func unknownSubscribers(o *client.Overview, snap *snapshot.Snapshot) string {
	if len(o.Subscribers) == 0 || !snap.IsCurrent(snapshot.NATSServer) {
		return ""
	}
	owners := snap.Owners()
	unknown := slices.DeleteFunc(slices.Clone(o.Subscribers), func(name string) bool { return owners[name] != "" })
	if len(unknown) == 0 {
		return ""
	}
	return " No service has subscribed as " + strings.Join(unknown, ", ") + "."
}
