package overview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/obs/errorgroup"
	"jetmesh/internal/text/clip"
	"jetmesh/internal/text/quantity"
	"jetmesh/mesh"
)

// typeGroups are the failure groups of one event type at one subscription, from one outbox.
type typeGroups struct {
	subscription string
	groups       []client.FailureGroup
}

// byType sorts the groups that keep selects by their type. owners maps consumers to their subscriptions.
func byType(groups []client.FailureGroup, owners map[string]string, keep func(*client.FailureGroup) bool) (all []typeGroups) {
	type key struct{ subscription, source, consumer, eventType string }
	places := map[key]int{}
	for _, g := range groups {
		if !keep(&g) {
			continue
		}
		k := key{cmp.Or(g.Subscription, owners[g.Consumer]), g.Source, g.Consumer, g.EventType}
		if _, known := places[k]; !known {
			places[k] = len(all)
			all = append(all, typeGroups{subscription: k.subscription})
		}
		of := &all[places[k]]
		of.groups = append(of.groups, g)
	}
	return all
}

// failureCauses returns a cause for each event type that fails in a subscription. Its failure groups are one problem to
// whoever is on call, and often differ only by a name in the error. owners maps consumers to their subscriptions.
func failureCauses(groups []client.FailureGroup, owners map[string]string, t *snapshot.Tally) (causes []cause) {
	for _, of := range byType(groups, owners, func(g *client.FailureGroup) bool { return g.Planned == 0 || g.Planned != g.Total }) {
		causes = append(causes, failureCause(of.groups, of.subscription, t))
	}
	return causes
}

// postponedCauses returns a cause for each event type that a handler has postponed.
func postponedCauses(groups []client.FailureGroup, snap *snapshot.Snapshot) (causes []cause) {
	for _, of := range byType(groups, snap.Owners(), func(g *client.FailureGroup) bool { return g.Planned > 0 }) {
		causes = append(causes, newCause(eventsPostponed, postponedCause(of.groups, of.subscription)))
	}
	return causes
}

// eventsPostponed is the errorCode of a cause about postponed events.
const eventsPostponed = "events_postponed"

func isPostponed(c *client.Cause) bool { return c.ErrorCode == eventsPostponed }

// IsOfRuns reports whether a cause counts events by the result of their last run. Its Source is then their outbox.
func IsOfRuns(c *client.Cause) bool { return c.Code == client.EventsFailing || isPostponed(c) }

// postponedCause sums up the postponed events of one type. The largest group supplies the reason. Its code is that of
// [overdueCauses].
func postponedCause(groups []client.FailureGroup, subscription string) client.Cause {
	g := slices.MaxFunc(groups, func(a, b client.FailureGroup) int {
		return cmp.Or(a.Planned-b.Planned, strings.Compare(b.Fingerprint, a.Fingerprint))
	})
	if access.CarriesCommands(g.Consumer) { // as in failureCause
		g.SampleError = ""
	}
	c := client.Cause{Kind: "events", Code: client.EventsWaiting, ErrorCode: eventsPostponed, Since: g.FirstSeenAt, Consumer: g.Consumer, EventType: g.EventType,
		Error: g.Error, SampleError: g.SampleError, SampleId: g.SampleId, Subscription: subscription, Source: g.Source,
		Command: "events ls --status postponed --subscriber " + g.Consumer + " --type " + g.EventType}
	if g.Subscription != "" { // "events ls" omits other outboxes' events, and those of webhook endpoints
		c.Command = "trace " + g.SampleId
	}
	for i := range groups {
		c.Count += groups[i].Planned
		if groups[i].FirstSeenAt.Before(c.Since) {
			c.Since = groups[i].FirstSeenAt
		}
	}
	c.Text = fmt.Sprintf("%s is postponed in %s (%s): %s.", c.EventType, cmp.Or(g.Subscription, c.Consumer), quantity.Of(c.Count, "event"), reasonOf(&c))
	if len(groups) > 1 {
		c.Text += fmt.Sprintf(" There are %d different reasons.", len(groups))
	}
	return c
}

func reasonOf(c *client.Cause) string {
	return cmp.Or(clip.Text(errorgroup.Gist(c.SampleError), 200), c.Error, c.ErrorCode)
}

// failureCause sums up the groups of one type. The group with the most exhausted events supplies the error.
func failureCause(groups []client.FailureGroup, subscription string, t *snapshot.Tally) cause {
	g := slices.MaxFunc(groups, func(a, b client.FailureGroup) int {
		return cmp.Or(a.Exhausted-b.Exhausted, a.Total-b.Total, strings.Compare(b.Fingerprint, a.Fingerprint))
	})
	if access.CarriesCommands(g.Consumer) { // viewing a command's errors requires the permission for commands
		g.SampleError = ""
	}
	c := client.Cause{Kind: "events", Code: client.EventsFailing, Since: g.FirstSeenAt, Consumer: g.Consumer, EventType: g.EventType, ErrorCode: g.ErrorCode,
		Error: g.Error, SampleError: g.SampleError, SampleId: g.SampleId, Subscription: subscription, Source: g.Source, ConsoleUrl: g.ConsoleUrl}
	for i := range groups {
		one := &groups[i]
		c.Count += one.Total - one.Planned
		c.Exhausted += one.Exhausted
		c.VariantCount += max(one.VariantCount, 1)
		if one.FirstSeenAt.Before(c.Since) {
			c.Since = one.FirstSeenAt
		}
	}
	all := t.FailuresOfType(&c)
	if all.Groups > len(groups) { // the lists of groups are limited
		c.Count = max(c.Count, all.Count)
		c.Exhausted = max(c.Exhausted, all.Exhausted)
		c.VariantCount += all.Groups - len(groups)
	}
	several := max(all.Groups, len(groups)) > 1
	if !several {
		c.Fingerprint = g.Fingerprint
	}
	condition := eventsRetrying
	if c.ErrorCode == mesh.CodeNoHandler && subhealth.LacksHandler(c.Since, time.Now()) {
		condition = eventsUnhandled
		c.Remedy = sentence(subhealth.HandlerRemedy)
	}
	if c.Exhausted > 0 {
		condition = eventsExhausted
	}
	c.NeedsPerson = condition != eventsRetrying
	switch {
	case g.Subscription == "" && several:
		c.Command = "events ls --status failing --subscriber " + g.Consumer + " --type " + g.EventType
	case g.Subscription == "":
		c.Command = "events ls --status failing --group " + g.Fingerprint
	case c.Exhausted > 0: // "events ls" omits other outboxes' events, and shows an endpoint's failures as dispatched
		c.Command = "dead ls --subscription " + g.Subscription + " --consumer " + g.Consumer + " --type " + g.EventType
	default:
		c.Command = "trace " + g.SampleId
	}
	c.Text = failureText(&c, cmp.Or(g.Subscription, g.Consumer), several)
	return newCause(condition, c)
}

func failureText(c *client.Cause, receiver string, severalGroups bool) string {
	var states []string
	if c.Exhausted > 0 {
		states = append(states, fmt.Sprint(c.Exhausted, " exhausted"))
	}
	if c.Count > c.Exhausted {
		states = append(states, fmt.Sprint(c.Count-c.Exhausted, " retrying"))
	}
	text := fmt.Sprintf("%s is failing in %s (%s): %s.", c.EventType, receiver, strings.Join(states, ", "), reasonOf(c))
	switch {
	case severalGroups:
		text += fmt.Sprintf(" There are at least %d different errors.", c.VariantCount)
	case c.VariantCount > 1:
		text += fmt.Sprintf(" The group mixes %d different errors.", c.VariantCount)
	}
	return text
}
