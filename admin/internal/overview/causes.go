package overview

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/ops"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/diagnose/overdue"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/operator"
	"jetmesh/internal/recurring"
	"jetmesh/internal/text/quantity"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// eventCauses adds overdue scheduled events, stalled topics and the groups of failed events. Events that are only
// waiting for a webhook endpoint are left to webhookCauses.
func (s *Handlers) eventCauses(ctx context.Context, o *draft, snap *snapshot.Snapshot, t *snapshot.Tally, facts *subhealth.Facts) {
	o.add(overdueCauses(snap.Overdue)...)
	o.add(recurringCauses(snap.Recurring)...)
	o.add(heldCauses(snap)...)
	o.add(lostRowCauses(snap.LostRows)...)
	o.add(rewindCauses(snap, facts)...)
	topicCauses(o, snap)
	groups, _ := (&ops.Handlers{Deps: s.Deps, Snapshots: s.snapshots}).RecordGroups(ctx, meshtype.RecordFilter{Status: meshtype.RecordFailed}, snap.OwnSources)
	away := map[string]bool{}
	for i := range snap.Endpoints {
		if e := &snap.Endpoints[i]; !e.Enabled || !e.FailingSince.IsZero() || !e.PausedUntil.IsZero() {
			away[e.Subscription] = true
		}
	}
	groups = slices.DeleteFunc(groups, func(g client.FailureGroup) bool {
		return g.Exhausted == 0 && away[g.Subscription]
	})
	for i := range snap.Failures {
		if snap.Failures[i].Status == outbox.StatusFailed {
			groups = append(groups, ops.GroupOfRows(&snap.Failures[i], snap.Relay.Source))
		}
	}
	o.add(failureCauses(groups, snap.Owners(), t)...)
	o.add(postponedCauses(groups, snap)...)
}

// overdueCauses returns a cause for each group of overdue scheduled events. It reuses the code of waiting events,
// because clients accept only the known codes. errorCode tells the two apart.
func overdueCauses(groups []overdue.Group) (causes []cause) {
	for _, g := range groups {
		command := "scheduled ls"
		if g.Consumer != "" { // a scheduled publish has no consumer
			command += " --subscriber " + g.Consumer
		}
		causes = append(causes, codedCause(client.Cause{Kind: "events", Code: client.EventsWaiting, NeedsPerson: true, Count: g.Count, Since: g.Due.UTC(),
			Text: fmt.Sprintf("The %s is overdue: %s.", g.Subject(), g.Why()), ErrorCode: g.Reason, Error: g.Why(),
			Consumer: g.Consumer, EventType: g.Type, SampleId: g.ID, Command: command + " --type " + g.Type}))
	}
	return causes
}

// aggregateHeld is the errorCode of a cause about held aggregates.
const aggregateHeld = "aggregate_held"

// heldCauses returns a cause for each consumer with held aggregates, naming the oldest.
func heldCauses(snap *snapshot.Snapshot) (causes []cause) {
	byConsumer := map[string][]operator.HeldAggregate{}
	for _, h := range snap.Held {
		if h.Head != "" && !h.HeadInProgress { // an aggregate without a head is about to be released
			byConsumer[h.Consumer] = append(byConsumer[h.Consumer], h)
		}
	}
	atLeast := ""
	if len(snap.Held) == snapshot.MaxHeld {
		atLeast = "at least "
	}
	for _, consumer := range slices.Sorted(maps.Keys(byConsumer)) {
		held := byConsumer[consumer]
		first := &held[0]
		subject := fmt.Sprintf("%s/%s is", first.AggregateType, first.AggregateID)
		if len(held) > 1 {
			subject = fmt.Sprintf("%s/%s and %s%s are", first.AggregateType, first.AggregateID, atLeast, quantity.Of(len(held)-1, "other aggregate"))
		}
		c := client.Cause{
			Kind: "events", Code: client.EventsWaiting, ErrorCode: aggregateHeld, NeedsPerson: true, Text: fmt.Sprintf("%s held in %s.", subject, consumer),
			DisplayText: fmt.Sprintf("%s waiting in %s, behind an exhausted event.", subject, consumer),
			Consumer:    consumer, Since: snap.At.Add(-first.Oldest), SampleId: first.Head, Command: "events show " + first.Head,
		}
		for _, h := range held {
			c.Count += int(h.Events)
		}
		causes = append(causes, codedCause(c))
	}
	return causes
}

func (s *Handlers) commandCauses(ctx context.Context, o *draft) {
	if !s.CommandView.Freshness().Stale { // in a stale view, every open command becomes overdue
		o.add(overdueCommandCauses(s.CommandView.Overdue())...)
	}
	groups, failing := s.CommandView.Exhausted(), s.CommandView.Failing()
	if len(groups) == 0 && len(failing) == 0 {
		return
	}
	hidden := s.HiddenByOutbox(ctx).All
	for _, g := range failing {
		c := &g.Sample
		o.add(codedCause(client.Cause{Kind: "commands", Code: client.EventsWaiting, ErrorCode: "commands_failing", NeedsPerson: true, Count: g.Total, Since: g.Since.UTC(),
			Consumer: c.Consumer, EventType: c.Type, SampleId: c.ID, Error: hidden.Text(c.ErrorMessage),
			Text:    fmt.Sprintf("Command %s keeps failing in %s (%d retrying).", c.Type, c.Consumer, g.Total),
			Remedy:  sentence(doctor.FailingCommandAdvice),
			Command: "commands ls --status failing --subscriber " + c.Consumer + " --type " + c.Type}))
	}
	for _, g := range groups {
		o.add(newCause(commandsExhausted, client.Cause{Kind: "commands", Code: client.CommandsExhausted, NeedsPerson: true, Count: g.Total, Exhausted: g.Total, Since: g.Since.UTC(), Consumer: g.Latest.Consumer, EventType: g.Latest.Type,
			ErrorCode: g.Latest.ErrorCode, Error: hidden.Text(g.Latest.ErrorMessage), SampleId: g.Latest.ID,
			Text:    fmt.Sprintf("Command %s is failing in %s (%d exhausted).", g.Latest.Type, g.Latest.Consumer, g.Total),
			Command: "commands ls --status failing --subscriber " + g.Latest.Consumer + " --type " + g.Latest.Type}))
	}
}

// statusWords has the command line's words for stored statuses.
var statusWords = map[string]string{command.StatusPending: "waiting", command.StatusFailed: "failing"}

// overdueCommandCauses returns a cause for each group of overdue commands. Its code is that of [overdueCauses].
func overdueCommandCauses(groups []command.OverdueGroup) (causes []cause) {
	for _, g := range groups {
		c := &g.Sample
		status := cmp.Or(statusWords[c.Status], c.Status)
		causes = append(causes, codedCause(client.Cause{Kind: "commands", Code: client.EventsWaiting, ErrorCode: "commands_overdue", NeedsPerson: true, Count: g.Total, Since: g.Since.UTC(),
			Consumer: c.Consumer, EventType: c.Type, SampleId: c.ID,
			Text:    fmt.Sprintf("Command %s is overdue in %s (%d waiting).", c.Type, c.Consumer, g.Total),
			Remedy:  sentence(doctor.OverdueCommandAdvice),
			Command: "commands ls --status " + status + " --subscriber " + c.Consumer + " --type " + c.Type}))
	}
	return causes
}

func sagaCauses(o *draft, snap *snapshot.Snapshot) {
	o.add(flowCauses(snap.Flows.Groups)...)
	if n := len(snap.DeadSagas.Items); n > 0 {
		more := ""
		if snap.DeadSagas.NextCursor != "" {
			more = "More than "
		}
		oldest := &snap.DeadSagas.Items[n-1]
		o.add(codedCause(client.Cause{Kind: "saga", Code: client.SagasDead, Text: more + quantity.Of(n, "saga") + " could not be undone.", NeedsPerson: true, Count: n, Exhausted: n, Since: oldest.UpdatedAt,
			SagaId: oldest.ID, Error: cmp.Or(oldest.UndoError, oldest.Cause), Command: "sagas ls --outcome dead"}))
	}
}

// recurringCauses returns a cause for each trouble of recurring events. Its code is that of [overdueCauses].
func recurringCauses(groups []recurring.Group) (causes []cause) {
	for _, g := range groups {
		what, _ := g.Explain()
		causes = append(causes, codedCause(client.Cause{Kind: "events", Code: client.EventsWaiting, NeedsPerson: true, Count: g.Count,
			Text: "The " + g.Text() + ".", ErrorCode: "recurring_" + g.Trouble, Error: what,
			Consumer: g.Consumer, EventType: g.EventType, SampleId: g.Name, Command: "recurring show " + g.Name}))
	}
	return causes
}
