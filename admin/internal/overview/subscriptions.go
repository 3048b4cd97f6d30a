package overview

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/render"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/mesh"
)

// subscriptionCauses counts the subscriptions by their health, and adds a cause for each whose events stand still.
func subscriptionCauses(o *client.Overview, snap *snapshot.Snapshot, t *snapshot.Tally) {
	o.Causes = append(o.Causes, blockedCauses(snap)...)
	o.Health = &client.HealthCounts{}
	facts := snap.HealthFacts(t)
	byLevel := map[string]*int{subhealth.OK: &o.Health.Ok, subhealth.Notice: &o.Health.Notice, subhealth.Attention: &o.Health.Attention}
	for i := range snap.Subscriptions {
		sub := &snap.Subscriptions[i]
		if sub.Durable == nil {
			continue
		}
		h := facts.Of(sub)
		*byLevel[h.Level]++
		o.Subscriptions.Total++
		if sub.Durable.Paused {
			o.Subscriptions.Paused++
		}
		if c := causeOf(sub, h); c.Text != "" {
			o.Causes = append(o.Causes, c)
			if c.Code == client.SubscriptionUnattended {
				o.Subscriptions.Unattended++
			}
		}
	}
}

// causeOf returns a cause without a text for the states that need none, or that other causes report. New states reuse
// the code of waiting events, because released clients accept only the known codes.
func causeOf(sub *mesh.SubscriptionState, h subhealth.Health) client.Cause {
	d := sub.Durable
	c := client.Cause{
		Kind: "subscription", Code: client.EventsWaiting, ErrorCode: "subscription_" + h.State, NeedsPerson: true,
		Subscription: sub.Name, Count: h.Waiting, Since: h.OldestAt, Command: "subs show " + sub.Name,
	}
	switch {
	case d.Paused:
		c.Code = client.SubscriptionPaused
		c.ErrorCode = ""
		c.NeedsPerson = false
		c.Count = int(d.Pending)
		c.Since = time.Time{}
		c.Text = fmt.Sprintf("%s is paused until %s.", sub.Name, d.PausedUntil.UTC().Format(time.RFC3339))
	case h.State == subhealth.NoProcess && h.Waiting > 0:
		c.Code = client.SubscriptionUnattended
		c.ErrorCode = ""
		c.Text = fmt.Sprintf("No process is running %s: %s pending.", sub.Name, render.Count(h.Waiting, "event"))
	case h.State == subhealth.Hung:
		c.Text = fmt.Sprintf("A handler of %s hangs: restart its process.", sub.Name)
	case h.State == subhealth.Behind && d.Lag() > 0: // addLateQueues reports an endpoint's queue
		c.NeedsPerson = h.Level == subhealth.Attention
		c.Text = fmt.Sprintf("%s is behind: %s waiting.", sub.Name, render.Count(h.Waiting, "event"))
	}
	return c
}

// aggregateBlocked is the errorCode of a cause about blocked aggregates. It is not a new code, because released clients
// accept only the known codes.
const aggregateBlocked = "aggregate_blocked"

// blockedCauses returns a cause for each subscription with blocked aggregates, naming the oldest. It skips failing
// endpoints, which webhookCauses reports.
func blockedCauses(snap *snapshot.Snapshot) (causes []client.Cause) {
	failing := map[string]bool{}
	for i := range snap.Endpoints {
		e := &snap.Endpoints[i]
		failing[e.Subscription] = !e.Enabled || !e.FailingSince.IsZero() || !e.PausedUntil.IsZero()
	}
	t, backlogs := snapshot.Tally{Blocked: snap.Blocked}, snap.Backlogs()
	for _, name := range slices.Sorted(maps.Keys(snap.Blocked)) {
		if failing[name] {
			continue
		}
		keys := snap.Blocked[name]
		first := &keys[0]
		subject := fmt.Sprintf("%s/%s is", first.AggregateType, first.AggregateID)
		if len(keys) > 1 {
			subject = fmt.Sprintf("%s/%s and %s are", first.AggregateType, first.AggregateID, render.Count(len(keys)-1, "other aggregate"))
		}
		causes = append(causes, client.Cause{
			Kind: "subscription", Code: client.EventsWaiting, ErrorCode: aggregateBlocked, Text: fmt.Sprintf("%s blocked in %s.", subject, name),
			Subscription: name, Count: t.Counts(name, 0, backlogs[name].Unacked).Blocked, Since: first.Since.UTC(), SampleId: first.Head.EventID, Command: "subs show " + name,
		})
	}
	return causes
}
