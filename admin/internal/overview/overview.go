package overview

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/saga/command"
)

const maxCauses = 100

// GetOverview returns the mesh's health and the causes of its problems. Each part requires the permission to view its
// records.
func (s *Handlers) GetOverview(ctx context.Context, _ handler.In[handler.None, handler.None]) (handler.Out, error) {
	snap := s.snapshots.Latest(ctx)
	t := snap.Tally(s.Failures)
	facts := snap.HealthFacts(ctx, t)
	found := s.findCauses(ctx, &snap, t, facts, s.outageReport)
	o := found.overview()
	o.AsOf = snap.At
	o.Outboxes = slices.Clone(snap.Outboxes)
	names := s.OutboxNames()
	for i, registered := range o.Outboxes {
		o.Outboxes[i].Own = registered.Source == snap.Relay.Source
		o.Outboxes[i].Name = cmp.Or(names[registered.Source], registered.Name)
	}
	scope := access.ActorOf(ctx).ScopeOf(access.ViewSubscriptions)
	visible := withOwnSubscriptions(&snap, scope)
	if scope != nil || access.ActorOf(ctx).May(access.ViewSubscriptions) {
		s.addProblems(&o, visible, t, facts)
	} else {
		o.Problems = slices.Clone(o.Causes)
	}
	addTotals(ctx, &o, &snap, t)
	o.State, o.Verdict = verdict(&o)
	if outage := outageVerdict(found, &snap); outage != "" {
		o.State, o.Verdict = "away", outage
	}
	if idle := idleSubscriptions(visible, facts); o.State == "ok" && o.Health != nil && len(idle) > 0 {
		o.Verdict = idleVerdict(idle, o.States)
		o.Verdict += unchecked(&o)
	}
	o.Verdict += unknownSubscribers(&o, &snap)
	warnIfSlow(&o)
	if len(o.Withheld) == 0 {
		o.Unused = s.unusedFeatures(&snap)
	}
	o.Causes, o.CauseTotals = shortlist(o.Causes, nil)
	o.Problems, o.ProblemTotals = shortlist(o.Problems, nil)
	if o.Outboxes == nil {
		o.Outboxes = []client.Outbox{}
	}
	return handler.Out{Body: o}, nil
}

// findCauses collects the causes that the caller may view. Alerts and the metric of conditions follow from them.
func (s *Handlers) findCauses(ctx context.Context, snap *snapshot.Snapshot, t *snapshot.Tally, facts *subhealth.Facts, report reportFunc) *draft {
	o := &draft{}
	serverCauses(o, snap)
	for _, part := range []struct {
		permission string
		add        func()
	}{
		{"outbox:relay:view", func() { relayCauses(o, snap, facts) }},
		{"outbox:event:view", func() { s.eventCauses(ctx, o, snap, t, facts) }},
		{"outbox:compensation-command:view", func() { s.commandCauses(ctx, o) }},
		{"outbox:saga:view", func() { sagaCauses(o, snap) }},
		{"outbox:subscription:view", func() { subscriptionCauses(o, snap, facts) }},
		{"outbox:webhook-endpoint:view", func() { s.webhookCauses(o, snap, facts) }},
	} {
		if access.ActorOf(ctx).May(part.permission) {
			part.add()
		} else if !s.scopedCauses(ctx, o, part.permission, snap, t, facts) {
			o.Withheld = append(o.Withheld, part.permission)
		}
	}
	if a := access.ActorOf(ctx); a.May("outbox:relay:view") || a.May(access.ViewDoctor) {
		s.checkCauses(ctx, o, snap, report)
	}
	s.referToCause(o.causes, facts)
	if access.ActorOf(ctx).May(access.ViewEndpoints) {
		nameEndpoints(o.causes, snap.Endpoints)
	}
	return o
}

// nameEndpoints replaces an endpoint's subscription name with the endpoint's name in each cause's text. Suggested
// commands keep the id, which is unique and safe in a shell.
func nameEndpoints(causes []cause, endpoints []client.WebhookEndpoint) {
	names := map[string]string{}
	for i := range endpoints {
		if e := &endpoints[i]; !e.Configured {
			names[e.Subscription] = "endpoint " + e.Name
		}
	}
	for i := range causes {
		if c := &causes[i]; names[c.Subscription] != "" {
			c.Text = strings.Replace(c.Text, c.Subscription, names[c.Subscription], 1)
			c.DisplayText = strings.Replace(c.DisplayText, c.Subscription, names[c.Subscription], 1)
		}
	}
}

func worstFirst(a, b client.Cause) int {
	return cmp.Or(causePriority(a)-causePriority(b), b.Count-a.Count, a.Since.Compare(b.Since), strings.Compare(a.Command, b.Command))
}

// causePriority orders causes by harm, and puts a cause above its consequences: unreachable servers, servers in trouble,
// failing processes, missing relays, events that stand still, other problems that need an operator, the rest, and planned waits.
func causePriority(c client.Cause) int {
	return slices.Index([]bool{
		c.Kind == "server" || c.Code == client.ServerAway,
		strings.HasPrefix(c.ErrorCode, checkFailed) && c.Kind == "relay",
		c.ErrorCode == processFailing && c.Kind == "relay",
		c.NeedsPerson && c.Kind == "relay" && c.Code != client.OutboxUnanswered,
		c.NeedsPerson && c.Kind == "subscription",
		c.NeedsPerson && c.Code == client.EventsWaiting && c.Kind == "events" && c.ErrorCode != aggregateHeld && !strings.HasPrefix(c.ErrorCode, "recurring_"),
		c.NeedsPerson,
		!isPostponed(&c),
		true,
	}, true)
}

// verdict sums up the problems. An [outageVerdict] takes precedence.
func verdict(o *client.Overview) (client.OverviewState, string) {
	needed, others := 0, 0
	for _, c := range o.Problems {
		if c.NeedsPerson {
			needed++
		} else {
			others++
		}
	}
	switch {
	case needed == 1:
		return "attention", "1 problem needs attention."
	case needed > 1:
		return "attention", fmt.Sprintf("%d problems need attention.", needed)
	case slices.ContainsFunc(o.Causes, func(c client.Cause) bool { return strings.HasSuffix(c.ErrorCode, "_"+subhealth.Unknown) }):
		return "retrying", "Some facts could not be read, so problems may be missing."
	case others > 0 && unchecked(o) != "":
		return "retrying", "Some work is retrying or waiting." + unchecked(o)
	case unchecked(o) != "":
		return "ok", "No problem was found." + unchecked(o)
	case others > 0:
		return "retrying", "Some work is retrying or waiting. No action is needed."
	}
	return "ok", "Everything works."
}

// partNames names the parts of the overview by their permissions.
var partNames = map[string]string{
	"outbox:relay:view": "relays", "outbox:event:view": "events", "outbox:compensation-command:view": "commands",
	"outbox:saga:view": "sagas", "outbox:subscription:view": "subscriptions", "outbox:webhook-endpoint:view": "webhooks",
}

// unchecked returns a sentence to follow a calm verdict, if the caller may not view all parts.
func unchecked(o *client.Overview) string {
	if len(o.Subscribers) > 0 {
		return " Only these subscribers were checked: " + strings.Join(o.Subscribers, ", ") + "."
	}
	if len(o.Withheld) == 0 {
		return ""
	}
	names := make([]string, len(o.Withheld))
	for i, permission := range o.Withheld {
		names[i] = cmp.Or(partNames[permission], permission)
	}
	return " Not checked: " + strings.Join(names, ", ") + "."
}

// warnIfSlow replaces a reassuring verdict with a warning if a server is slow, because the figures may then be out of
// date.
func warnIfSlow(o *client.Overview) {
	for _, server := range o.Servers {
		if server.Slow && (o.State == "ok" || o.State == "retrying") {
			o.State = "retrying"
			o.Verdict = string(server.Name) + " is slow. Events may be delayed, and figures may be out of date."
		}
	}
}

// addTotals adds the event counts, and those of the failing types.
func addTotals(ctx context.Context, o *client.Overview, snap *snapshot.Snapshot, t *snapshot.Tally) {
	if a := access.ActorOf(ctx); a.May("outbox:event:view") || a.May("outbox:subscription:view") {
		o.Counts = new(t.Totals(snap))
		o.States = snap.States()
		o.TapStates = t.QueueStates()
	} else if len(o.Subscribers) > 0 {
		o.States = snap.StatesOf(o.Subscribers)
	}
	for _, list := range [][]client.Cause{o.Causes, o.Problems} {
		for i := range list {
			c := &list[i]
			if sum := t.FailuresOfType(c); c.Code == client.EventsFailing && sum.Groups > 1 {
				c.OfType = sum
			}
		}
	}
}

// shortlist returns the worst causes, and the totals of all. No total falls below the one in atLeast.
func shortlist(causes []client.Cause, atLeast []client.CauseTotal) ([]client.Cause, []client.CauseTotal) {
	slices.SortStableFunc(causes, worstFirst)
	totals := causeTotals(causes)
	for _, old := range atLeast {
		if i := slices.IndexFunc(totals, func(t client.CauseTotal) bool { return t.Kind == old.Kind }); i < 0 {
			totals = append(totals, old)
		} else if t := &totals[i]; t.NeedsPerson+t.Ongoing < old.NeedsPerson+old.Ongoing {
			*t = old
		}
	}
	return causes[:min(len(causes), maxCauses)], totals
}

func causeTotals(causes []client.Cause) (totals []client.CauseTotal) {
	places := map[client.CauseKind]int{}
	for i := range causes {
		c := &causes[i]
		if _, known := places[c.Kind]; !known {
			places[c.Kind] = len(totals)
			totals = append(totals, client.CauseTotal{Kind: string(c.Kind)})
		}
		total := &totals[places[c.Kind]]
		total.Exhausted += c.Exhausted
		if c.NeedsPerson {
			total.NeedsPerson++
		} else {
			total.Ongoing++
		}
	}
	return totals
}

// unusedFeatures lists the features that the console can fold away.
func (s *Handlers) unusedFeatures(snap *snapshot.Snapshot) (unused []string) {
	topics := snap.Topics.Mesh
	commands, _, _, _ := s.CommandView.List(command.Filter{}, 1, "") // these arguments are valid
	for feature, used := range map[string]bool{
		"topics":        topics == nil || len(topics.Subscribers) > 0 || slices.ContainsFunc(topics.Reports, func(r subscribers.Report) bool { return len(r.Types) > 0 }),
		"scheduled":     snap.Used.Scheduled,
		"commands":      len(commands) > 0,
		"sagas":         snap.Used.Sagas,
		"webhooks":      len(snap.Endpoints) > 0,
		"notifications": snap.Used.Rules,
	} {
		if !used {
			unused = append(unused, feature)
		}
	}
	slices.Sort(unused)
	return unused
}
