package overview

import (
	"cmp"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/diagnose/topicwatch"
)

// serviceStopped is the errorCode of the problem that stands for the causes of a stopped service.
const serviceStopped = "service_stopped"

// addProblems names each cause's service, and sets the problems: the causes, but one for each stopped service, and
// one for a missing relay.
func (s *Handlers) addProblems(o *client.Overview, snap *snapshot.Snapshot, t *snapshot.Tally, facts *subhealth.Facts) {
	serviceOf := map[string]string{}
	for i := range snap.Subscriptions {
		if sub := &snap.Subscriptions[i]; sub.Durable != nil {
			serviceOf[sub.Name] = facts.ServiceOf(sub)
		}
	}
	for i := range o.Causes {
		o.Causes[i].Service = serviceOf[o.Causes[i].Subscription]
	}
	folded := map[string]bool{} // by subscription
	for _, stopped := range t.StoppedServices(facts.All(snap.Subscriptions), len(s.OtherOutboxes()) > 0) {
		o.Problems = append(o.Problems, client.Cause{
			Kind: "subscription", Code: client.SubscriptionUnattended, ErrorCode: serviceStopped, NeedsPerson: true, Service: stopped.Name,
			Count: stopped.Waiting, Since: stopped.Since.UTC(), Command: "subs ls",
			Text: "Service " + stopped.Name + " " + stopped.Evidence() + ".", Remedy: sentence(stopped.Remedy),
		})
		for _, name := range stopped.Subscriptions {
			folded[name] = true
		}
	}
	owners := snap.Owners()
	noRelay := slices.ContainsFunc(o.Causes, func(c client.Cause) bool { return c.Code == client.RelayMissing })
	for _, c := range o.Causes {
		ofStopped := folded[cmp.Or(c.Subscription, owners[c.Consumer])] && followsFromStop(&c)
		ofRelay := noRelay && c.ErrorCode == topicwatch.NoRelay
		if !ofStopped && !ofRelay {
			o.Problems = append(o.Problems, c)
		}
	}
}

// followsFromStop reports whether a cause only says where a subscriber's events pile up: in NATS, in the outbox, or in a
// topic's log.
func followsFromStop(c *client.Cause) bool {
	return c.Code == client.SubscriptionUnattended ||
		c.Code == client.EventsWaiting && slices.Contains([]string{"", topicwatch.Behind, topicwatch.Abandoned}, c.ErrorCode)
}
