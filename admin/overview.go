package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/jsx/roster"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

const mostCauses = 100

// getOverview answers the operation. Each part requires the permission to view its records.
func (s *service) getOverview(ctx context.Context, _ in[none, none]) (out, error) {
	seen := s.lookout.now(ctx)
	o := client.Overview{AsOf: seen.at, Outboxes: slices.Clone(seen.outboxes), Causes: []client.Cause{}}
	for i := range o.Outboxes {
		o.Outboxes[i].Own = o.Outboxes[i].Source == seen.relay.Source
	}
	for _, name := range []string{postgresServer, natsServer} {
		since, away := seen.away[name]
		o.Servers = append(o.Servers, seen.serverState(name))
		if away {
			o.Causes = append(o.Causes, client.Cause{Kind: "server", Code: client.ServerAway, Text: name + " is unreachable.", NeedsPerson: true, Since: since, Command: "doctor"})
		}
	}
	for _, part := range []struct {
		permission string
		add        func(*client.Overview, *sight)
	}{
		{"outbox:relay:view", s.relayCauses}, {"outbox:event:view", s.eventCauses}, {"outbox:compensation-command:view", s.commandCauses},
		{"outbox:saga:view", s.sagaCauses}, {"outbox:subscription:view", s.subscriptionCauses}, {"outbox:webhook-endpoint:view", s.webhookCauses},
	} {
		if actorOf(ctx).may(part.permission) {
			part.add(&o, &seen)
		} else {
			o.Withheld = append(o.Withheld, part.permission)
		}
	}
	if actorOf(ctx).may(viewEndpoints) {
		nameEndpoints(o.Causes, seen.endpoints)
	}
	o.State, o.Verdict = verdict(&o, len(seen.away) > 0 || seen.at.IsZero())
	noteSlow(&o)
	slices.SortStableFunc(o.Causes, func(a, b client.Cause) int {
		return cmp.Or(rank(a)-rank(b), b.Count-a.Count, a.Since.Compare(b.Since), strings.Compare(a.Command, b.Command))
	})
	s.addTotals(ctx, &o, &seen)
	o.Causes = o.Causes[:min(len(o.Causes), mostCauses)]
	if o.Outboxes == nil {
		o.Outboxes = []client.Outbox{}
	}
	return out{Body: o}, nil
}

// nameEndpoints replaces an endpoint's subscription by its name in texts. Commands keep the id, which is unique and safe in a shell.
func nameEndpoints(causes []client.Cause, endpoints []client.WebhookEndpoint) {
	names := map[string]string{}
	for i := range endpoints {
		if e := &endpoints[i]; !e.Configured {
			names[e.Subscription] = "endpoint " + e.Name
		}
	}
	for i := range causes {
		if c := &causes[i]; names[c.Subscription] != "" {
			c.Text = strings.Replace(c.Text, c.Subscription, names[c.Subscription], 1)
		}
	}
}

// rank orders causes: unreachable servers, then causes that need an operator, then the rest.
func rank(c client.Cause) int {
	switch {
	case c.Kind == "server":
		return 0
	case c.NeedsPerson:
		return 1
	}
	return 2
}

func verdict(o *client.Overview, away bool) (client.OverviewState, string) {
	needed, others := 0, 0
	var servers []string
	for _, c := range o.Causes {
		switch {
		case c.Kind == "server":
			servers = append(servers, strings.TrimSuffix(c.Text, " is unreachable."))
		case c.NeedsPerson:
			needed++
		default:
			others++
		}
	}
	switch {
	case len(servers) == 2:
		return "away", "Postgres and NATS are unreachable."
	case len(servers) == 1 && servers[0] == natsServer:
		return "away", "NATS is unreachable. Events are kept in Postgres, and delivered when it is back."
	case len(servers) == 1:
		return "away", "Postgres is unreachable. Nothing new is written or published."
	case away:
		return "away", "The servers have not been checked yet."
	case needed == 1:
		return "attention", "1 problem needs attention."
	case needed > 1:
		return "attention", fmt.Sprintf("%d problems need attention.", needed)
	case others > 0:
		return "retrying", "Some work is retrying or waiting. No action is needed."
	}
	return "ok", "Everything works."
}

func (s *service) relayCauses(o *client.Overview, seen *sight) {
	o.Relay = seen.relay
	if r := seen.relay; r.Pending > 0 && r.OldestUnpublishedSeconds > 30 && r.LeaseHolder == "" {
		o.Causes = append(o.Causes, client.Cause{Kind: "relay", Code: client.RelayMissing, Text: fmt.Sprintf("No active relay: %s pending.", count(r.Pending, "event")), NeedsPerson: true, Count: r.Pending,
			Since: seen.at.Add(-time.Duration(float64(r.OldestUnpublishedSeconds) * float64(time.Second))), Command: "relays"})
	}
	owners := seen.owners()
	for _, w := range seen.waiting {
		o.Causes = append(o.Causes, client.Cause{Kind: "events", Code: client.EventsWaiting, Text: fmt.Sprintf("Consumer %s has no owner, or its owner is behind: %s pending.", w.Consumer, count(int(w.Rows), "event")), Count: int(w.Rows),
			Since: seen.at.Add(-w.Oldest), Consumer: w.Consumer, Subscription: owners[w.Consumer], Command: "events ls --status pending --consumer " + w.Consumer})
	}
}

// eventCauses are overdue scheduled events, and the failure groups of events that fail now. Events that only wait for an endpoint
// are reported once, under the endpoint.
func (s *service) eventCauses(o *client.Overview, seen *sight) {
	o.Causes = append(o.Causes, overdueCauses(seen.overdue)...)
	groups, _ := s.recordGroups(mesh.RecordFilter{Status: mesh.RecordFailed}, seen.own)
	away := map[string]bool{}
	for i := range seen.endpoints {
		if e := &seen.endpoints[i]; !e.Enabled || !e.FailingSince.IsZero() || !e.PausedUntil.IsZero() {
			away[e.Subscription] = true
		}
	}
	groups = slices.DeleteFunc(groups, func(g client.FailureGroup) bool {
		return g.Exhausted == 0 && away[g.Subscription]
	})
	for i := range seen.failures {
		if seen.failures[i].Status == outbox.StatusFailed {
			groups = append(groups, groupOfRows(&seen.failures[i], seen.relay.Source))
		}
	}
	owners := seen.owners()
	for i := range groups {
		g := &groups[i]
		if g.Consumer == command.BridgeConsumer { // its errors need another permission than events'
			g.SampleError = ""
		}
		c := client.Cause{Kind: "events", Code: client.EventsFailing, NeedsPerson: g.Exhausted > 0, Count: g.Total, Exhausted: g.Exhausted, Since: g.FirstSeenAt, Consumer: g.Consumer, EventType: g.EventType,
			Fingerprint: g.Fingerprint, ErrorCode: g.ErrorCode, Error: g.Error, SampleError: g.SampleError, VariantCount: g.VariantCount, SampleId: g.SampleId, Subscription: g.Subscription, Source: g.Source, ConsoleUrl: g.ConsoleUrl}
		switch {
		case g.Subscription == "":
			c.Subscription, c.Command = owners[g.Consumer], "events ls --status failed --group "+g.Fingerprint
		case g.Exhausted > 0: // the list of events has none of another outbox, and of a tap it says that they are dispatched
			c.Command = "dead ls --subscription " + g.Subscription + " --consumer " + g.Consumer + " --type " + g.EventType
		default:
			c.Command = "trace " + g.SampleId
		}
		var states []string
		if g.Exhausted > 0 {
			states = append(states, fmt.Sprint(g.Exhausted, " exhausted"))
		}
		if g.Retryable > 0 {
			states = append(states, fmt.Sprint(g.Retryable, " retrying"))
		}
		c.Text = fmt.Sprintf("%s is failing in %s (%s): %s.", g.EventType, cmp.Or(g.Subscription, g.Consumer), strings.Join(states, ", "), cmp.Or(clip(g.SampleError, 200), g.Error, g.ErrorCode))
		if g.VariantCount > 1 {
			c.Text += fmt.Sprintf(" The group mixes %d different errors.", g.VariantCount)
		}
		o.Causes = append(o.Causes, c)
	}
}

func (s *service) commandCauses(o *client.Overview, _ *sight) {
	for _, g := range s.CommandView.Exhausted() {
		o.Causes = append(o.Causes, client.Cause{Kind: "commands", Code: client.CommandsExhausted, NeedsPerson: true, Count: g.Total, Exhausted: g.Total, Since: g.Since.UTC(), Consumer: g.Latest.Consumer, EventType: g.Latest.Type,
			ErrorCode: g.Latest.ErrorCode, Error: g.Latest.ErrorMessage, SampleId: g.Latest.ID,
			Text:    fmt.Sprintf("Command %s is failing in %s (%d exhausted).", g.Latest.Type, g.Latest.Consumer, g.Total),
			Command: "commands ls --status failed --consumer " + g.Latest.Consumer + " --type " + g.Latest.Type})
	}
}

func (s *service) sagaCauses(o *client.Overview, seen *sight) {
	if n := len(seen.dead.Items); n > 0 {
		more := ""
		if seen.dead.NextCursor != "" {
			more = "More than "
		}
		oldest := &seen.dead.Items[n-1]
		o.Causes = append(o.Causes, client.Cause{Kind: "saga", Code: client.SagasDead, Text: more + count(n, "saga") + " could not be undone.", NeedsPerson: true, Count: n, Exhausted: n, Since: oldest.UpdatedAt,
			SagaId: oldest.ID, Error: cmp.Or(oldest.UndoError, oldest.Cause), Command: "sagas ls --outcome dead"})
	}
}

func (s *service) subscriptionCauses(o *client.Overview, seen *sight) {
	o.Causes = append(o.Causes, blockedCauses(seen)...)
	runs := runners(seen.processes)
	for i := range seen.subscriptions {
		sub := &seen.subscriptions[i]
		d := sub.Durable
		if d == nil {
			continue
		}
		o.Subscriptions.Total++
		switch {
		case d.Paused:
			o.Subscriptions.Paused++
			o.Causes = append(o.Causes, client.Cause{Kind: "subscription", Code: client.SubscriptionPaused, Text: fmt.Sprintf("%s is paused until %s.", sub.Name, d.PausedUntil.UTC().Format(time.RFC3339)), Subscription: sub.Name, Count: int(d.Pending), Command: "subs show " + sub.Name})
		case d.Pending > 0 && len(runs[sub.Name]) == 0 && d.Waiting == 0 && !strings.HasPrefix(sub.Name, "hook_"): // an endpoint that is disabled says so itself
			o.Subscriptions.Unattended++
			o.Causes = append(o.Causes, client.Cause{Kind: "subscription", Code: client.SubscriptionUnattended, Text: fmt.Sprintf("No process is running %s: %s pending.", sub.Name, count(int(d.Pending), "event")), NeedsPerson: true, Subscription: sub.Name, Count: int(d.Pending), Command: "subs show " + sub.Name})
		}
	}
}

func (s *service) webhookCauses(o *client.Overview, seen *sight) {
	for i := range seen.endpoints {
		e := &seen.endpoints[i]
		c := client.Cause{Kind: "webhook", EndpointId: e.Id, Subscription: e.Subscription, Command: "webhooks show " + e.Id}
		switch {
		case !e.Enabled:
			c.Code, c.Error = client.EndpointDisabled, e.EnabledReason
			c.Text, c.Since, c.NeedsPerson = fmt.Sprintf("Endpoint %s is disabled: %s.", e.Name, cmp.Or(e.EnabledReason, "no reason was given")), e.EnabledChangedAt, e.EnabledChangedBy == "jetmesh"
		case !e.PausedUntil.IsZero():
			c.Code, c.Since = client.EndpointFailing, e.FailingSince
			c.Text = fmt.Sprintf("Endpoint %s asked for a pause until %s.", e.Name, e.PausedUntil.UTC().Format(time.RFC3339))
		case !e.FailingSince.IsZero():
			c.Code = client.EndpointFailing
			c.Text, c.Since = fmt.Sprintf("Endpoint %s is failing. Its webhooks are being retried.", e.Name), e.FailingSince
		default:
			continue
		}
		o.Causes = append(o.Causes, c)
	}
	addLateQueues(o, seen)
}

// runners are the processes of each subscription.
func runners(processes []roster.Process) map[string][]client.Subscription {
	by := map[string][]client.Subscription{}
	for _, p := range processes {
		for _, sub := range p.Subscriptions {
			by[sub.Name] = append(by[sub.Name], client.Subscription{Title: sub.Title, EventTypes: sub.Types, Versions: []string{p.Version}})
		}
	}
	return by
}

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
