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
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/text/quantity"
)

// subscriptionCauses counts the subscriptions by their health, and adds causes for the conditions that no other part of
// the overview reports.
func subscriptionCauses(o *draft, snap *snapshot.Snapshot, facts *subhealth.Facts) {
	o.add(blockedCauses(snap)...)
	o.Health = &client.HealthCounts{}
	byLevel := map[string]*int{subhealth.OK: &o.Health.Ok, subhealth.Notice: &o.Health.Notice, subhealth.Attention: &o.Health.Attention}
	var unknown, unsent folded
	for _, sub := range facts.Queues.After(snap.Subscriptions) {
		h := facts.Of(&sub)
		if c, found := h.Find(subhealth.Unknown); found && len(snap.Unreachable) == 0 {
			unknown.add(conditionCause(sub.Name, &h, c))
		}
		if c, found := h.Find(subhealth.NoProcess); found && c.Level == subhealth.Attention && h.Waiting > 0 && subhealth.IsWebhooks(&sub) {
			unsent.add(conditionCause(sub.Name, &h, c))
		} else if sub.Durable != nil { // webhookCauses reports the queues
			o.add(causesOf(&sub, &h)...)
		}
		if sub.Durable == nil {
			continue
		}
		addMissingHandler(o, sub.Name, &h)
		*byLevel[h.Level]++
		o.Subscriptions.Total++
		if sub.Durable.Paused {
			o.Subscriptions.Paused++
		}
		if c, found := h.Find(subhealth.NoProcess); found && c.Level == subhealth.Attention {
			o.Subscriptions.Unattended++
		}
	}
	if unsent.n > 0 {
		unsent.Text = fmt.Sprintf("No process is sending webhooks: %s waiting.", quantity.Of(unsent.Count, "event"))
		o.add(unsent.cause)
	}
	if unknown.n > 1 {
		unknown.Text = fmt.Sprintf("%s The same holds for %s.", unknown.Text, quantity.Of(unknown.n-1, "other subscriber"))
		unknown.Command = "subs ls --health"
	}
	if unknown.n > 0 {
		o.add(unknown.cause)
	}
}

// folded is the first of n causes that have one remedy, with the count of them all.
type folded struct {
	cause
	n int
}

func (f *folded) add(c cause) {
	if f.n == 0 {
		f.cause = c
	} else {
		f.Count += c.Count
	}
	f.n++
}

// causesOf returns one cause for events that stand still, and one each for a pause, a division, a restore, missed events
// and lasting failures.
func causesOf(sub *meshtype.SubscriptionState, h *subhealth.Health) (causes []cause) {
	if d := sub.Durable; d.Paused {
		causes = append(causes, codedCause(client.Cause{
			Kind: "subscription", Code: client.SubscriptionPaused, Subscription: sub.Name, Count: int(d.Undelivered()), Command: "subs show " + sub.Name,
			Text: fmt.Sprintf("%s is paused until %s.", sub.Name, d.PausedUntil.UTC().Format(time.RFC3339)),
		}))
	}
	for _, state := range []string{subhealth.Divided, subhealth.Restored, subhealth.Missed} {
		if c, found := h.Find(state); found && c.Endpoint == "" { // webhookCauses reports the endpoints
			causes = append(causes, conditionCause(sub.Name, &subhealth.Health{}, c))
		}
	}
	if c, found := h.Find(subhealth.Retrying, subhealth.Blocked); found && c.Overtime {
		lasting := conditionCause(sub.Name, &subhealth.Health{}, c)
		lasting.Count = h.Retrying
		causes = append(causes, lasting)
	}
	for _, c := range h.Conditions {
		if c.Head != nil && c.Head.HeadInProgress && !slices.ContainsFunc(h.Conditions, isNamedBefore) { // heldCauses reports an exhausted head
			held := conditionCause(sub.Name, &subhealth.Health{}, c)
			held.Count = int(c.Head.Events)
			held.SampleId = c.Head.Head
			causes = append(causes, held)
		}
	}
	for _, c := range h.Conditions {
		idle := c.State == subhealth.NoProcess && c.Level != subhealth.Attention
		if !idle && slices.Contains([]string{subhealth.Altered, subhealth.NoProcess, subhealth.Crashing, subhealth.Starved, subhealth.Hung, subhealth.Stalled, subhealth.Behind}, c.State) {
			return append(causes, conditionCause(sub.Name, h, c))
		}
	}
	return causes
}

// isNamedBefore reports whether a condition has a cause that explains why events wait behind another.
func isNamedBefore(c subhealth.Condition) bool { return c.Overtime || c.Unhandled }

// addMissingHandler names a type that lacks a handler, unless a cause about its failing events does.
func addMissingHandler(o *draft, name string, h *subhealth.Health) {
	c, found := h.Find(subhealth.Retrying, subhealth.Blocked)
	isNamed := func(other cause) bool { return other.condition == eventsUnhandled && other.Subscription == name }
	if !found || len(c.MissingTypes) == 0 || c.Overtime || slices.ContainsFunc(o.causes, isNamed) {
		return
	}
	missing := conditionCause(name, h, c).Cause
	missing.ErrorCode = eventsUnhandled
	missing.EventType = c.MissingTypes[0]
	o.add(codedCause(missing))
}

// conditionCause words a condition. Most reuse the code of waiting events, because clients accept only the known
// codes.
func conditionCause(name string, h *subhealth.Health, from subhealth.Condition) cause {
	c := client.Cause{
		Kind: "subscription", Code: client.EventsWaiting, ErrorCode: "subscription_" + from.State, NeedsPerson: from.Level == subhealth.Attention,
		Subscription: name, Count: h.Waiting, Since: from.Since.UTC(), Text: name + " " + from.Evidence + ".", Remedy: sentence(from.Remedy), Command: "subs show " + name,
	}
	switch {
	case from.State == subhealth.NoProcess:
		c.Code = client.SubscriptionUnattended
		c.ErrorCode = ""
		c.Text = fmt.Sprintf("No process is running %s: %s waiting.", name, quantity.Of(h.Waiting, "event"))
	case h.Waiting > 0 && from.State != subhealth.Behind:
		c.Text += fmt.Sprintf(" %s waiting.", quantity.Of(h.Waiting, "event"))
	}
	return codedCause(c)
}

// idleSubscriptions returns the subscriptions without a process that have no cause, because none of their events waits.
func idleSubscriptions(snap *snapshot.Snapshot, facts *subhealth.Facts) (names []string) {
	for i := range snap.Subscriptions {
		if sub := &snap.Subscriptions[i]; facts.Of(sub).State == subhealth.NoProcess {
			name := sub.Name
			if subhealth.IsWebhooks(sub) {
				name = "webhooks"
			}
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// idleVerdict names subscribers without a process. Their events may wait in Postgres, for the relay.
func idleVerdict(idle []string, states *client.EventCounts) string {
	names, them := idle[0], "it"
	if len(idle) > 1 {
		names += " or " + quantity.Of(len(idle)-1, "other subscriber")
		them = "them"
	}
	if states != nil && states.Waiting+states.WithoutCopy > 0 {
		return "No process is running " + names + "."
	}
	return "No process is running " + names + ", but no event waits for " + them + "."
}

func sentence(clause string) string { return render.Sentence(clause) }

// aggregateBlocked is the errorCode of a cause about blocked aggregates. It is not a new code, because clients
// accept only the known codes.
const aggregateBlocked = "aggregate_blocked"

// blockedCauses returns a cause for each subscription with blocked aggregates, naming the oldest. It skips failing
// endpoints, which webhookCauses reports.
func blockedCauses(snap *snapshot.Snapshot) (causes []cause) {
	failing := map[string]bool{}
	for i := range snap.Endpoints {
		e := &snap.Endpoints[i]
		failing[e.Subscription] = !e.Enabled || !e.FailingSince.IsZero() || !e.PausedUntil.IsZero()
	}
	held := map[string]int{} // by the event that they wait for
	for _, h := range snap.Held {
		held[h.Head] = int(h.Events)
	}
	blocksNothing := func(k meshtype.BlockedKey) bool { // known only for the events of this outbox
		return k.Head.Source != "" && k.Head.Source == snap.Relay.Source && len(snap.Held) < snapshot.MaxHeld && held[k.Head.EventID] == 0
	}
	for _, name := range slices.Sorted(maps.Keys(snap.Blocked)) {
		fails, isEndpoint := failing[name]
		keys := snap.Blocked[name]
		if !isEndpoint { // an endpoint's events may wait in its queue
			keys = slices.DeleteFunc(slices.Clone(keys), blocksNothing)
		}
		if fails || len(keys) == 0 {
			continue
		}
		first, waiting := &keys[0], 0
		for i := range keys {
			waiting += held[keys[i].Head.EventID]
		}
		subject := fmt.Sprintf("%s/%s is", first.AggregateType, first.AggregateID)
		if len(keys) > 1 {
			subject = fmt.Sprintf("%s/%s and %s are", first.AggregateType, first.AggregateID, quantity.Of(len(keys)-1, "other aggregate"))
		}
		causes = append(causes, codedCause(client.Cause{
			Kind: "subscription", Code: client.EventsWaiting, ErrorCode: aggregateBlocked, Text: fmt.Sprintf("%s blocked in %s.", subject, name),
			DisplayText:  fmt.Sprintf("%s waiting in %s, behind a retrying event.", subject, name),
			Subscription: name, Count: waiting, Since: first.Since.UTC(), SampleId: first.Head.EventID, Command: "subs show " + name,
		}))
	}
	return causes
}
