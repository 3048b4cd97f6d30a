package across

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/overview"
	"jetmesh/admin/internal/peers"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/engine/meshtype"
)

const viewRelays = "outbox:relay:view"

// GetOverview returns the problems of all outboxes. The first answer, usually this server's, supplies the servers, the
// backlog and the problems of the whole mesh.
func (s *Handlers) GetOverview(ctx context.Context, r peers.Request) (handler.Out, error) {
	all, err := askAll[client.Overview](ctx, s, r)
	if err != nil {
		return handler.Out{}, err
	}
	found := all.found()
	if len(found) == 0 {
		return handler.Out{}, all.notFound()
	}
	merged := *found[0].body
	merged.Asked = all.asked()
	if merged.Counts != nil {
		s.recountFailures(&merged.Counts.All, found)
	}
	merged.Causes = meshCauses(all, found[0])
	for i, p := range all {
		causes := outboxCauses(p, access.ActorOf(ctx).May(viewRelays))
		for _, c := range causes {
			if c.NeedsPerson {
				merged.Asked[i].Problems++
			}
		}
		merged.Asked[i].State = stateOf(p, causes)
		merged.Causes = append(merged.Causes, causes...)
	}
	merged.Problems = mergedProblems(all, access.ActorOf(ctx).May(viewRelays))
	if merged.Counts != nil || len(merged.Subscribers) > 0 {
		merged.States = sumStates(all, func(o *client.Overview) *client.EventCounts { return o.States })
	}
	for _, p := range found[1:] {
		merged.Unused = slices.DeleteFunc(slices.Clone(merged.Unused), func(feature string) bool { return !slices.Contains(p.body.Unused, feature) })
	}
	overview.ConcludeMerged(&merged)
	var slow []string // the first answer's servers are in the verdict already
	for _, p := range found[1:] {
		if hasSlowPostgres(p.body) {
			slow = append(slow, p.Outbox.Name)
		}
	}
	if len(slow) > 0 {
		if merged.State == "ok" {
			merged.State = "retrying"
			merged.Verdict = "No problem was found."
		}
		merged.Verdict += " Postgres is slow in " + firstFew(slow) + ", so figures may be out of date."
	}
	if missing := all.unanswered(); len(missing) > 0 {
		if merged.State == "ok" || merged.State == "retrying" {
			merged.State = "retrying"
			merged.Verdict = "No problem needs attention in the outboxes that answered."
		}
		merged.Verdict += fmt.Sprintf(" %d of %d outboxes did not answer: %s.", len(missing), len(all), firstFew(missing))
	}
	return handler.Out{Body: merged}, nil
}

// mergedProblems merges the problems in the same way as the causes.
func mergedProblems(all parts[client.Overview], mayViewRelays bool) []client.Cause {
	all = slices.Clone(all)
	for i, p := range all {
		if p.body != nil {
			all[i].body = new(*p.body)
			all[i].body.Causes = p.body.Problems
		}
	}
	problems := meshCauses(all, all.found()[0])
	for _, p := range all {
		problems = append(problems, outboxCauses(p, mayViewRelays)...)
	}
	return problems
}

// recountFailures counts failed and skipped events from each outbox's rows. One outbox knows the others' events only by
// their failure records, which a lost NATS store takes along. Records count for endpoints, and for outboxes without figures.
func (s *Handlers) recountFailures(all *client.Counts, found parts[client.Overview]) {
	all.Retrying, all.Planned, all.Exhausted, all.Skipped = 0, 0, 0, 0
	var counted []string
	for _, p := range found {
		hasRows := slices.ContainsFunc(p.body.Servers, func(s client.ServerState) bool { return s.Name == snapshot.PostgresServer && !s.AsOf.IsZero() })
		if p.body.Counts == nil || !hasRows {
			continue
		}
		all.Retrying += p.body.Counts.Outbox.Retrying
		all.Planned += p.body.Counts.Outbox.Planned
		all.Exhausted += p.body.Counts.Outbox.Exhausted
		all.Skipped += p.body.Counts.Outbox.Skipped
		counted = append(counted, s.Peers.SourcesOf(p.Outbox.Source)...)
	}
	groups, _ := s.Failures.GroupsBeside(meshtype.RecordFilter{}, counted)
	for _, g := range groups {
		if g.Status == meshtype.RecordSkipped {
			all.Skipped += g.Total
		} else {
			all.Retrying += g.Retryable
			all.Exhausted += g.Total - g.Retryable
		}
	}
}

// meshCauses returns the causes in one outbox's overview that no outbox reports as its own. Among them are the failing
// events of outboxes that did not answer, which the failure records in NATS show.
func meshCauses(all parts[client.Overview], from part[client.Overview]) []client.Cause {
	causes := []client.Cause{}
	for _, c := range from.body.Causes {
		if belongsTo(&c, from) {
			continue
		}
		if i := slices.IndexFunc(all, func(p part[client.Overview]) bool { return c.Source != "" && p.Outbox.Source == c.Source }); i >= 0 {
			if all[i].body != nil && c.ErrorCode != overview.OutboxRestored { // only one outbox's list of the mesh's causes is taken
				continue
			}
			c.Outbox = all[i].Outbox.Name
		}
		causes = append(causes, c)
	}
	return causes
}

// belongsTo reports whether a cause in an outbox's overview is about that outbox, rather than the whole mesh.
func belongsTo(c *client.Cause, p part[client.Overview]) bool {
	if overview.IsOfRuns(c) {
		return c.Source == p.Outbox.Source || overview.IsOfRows(c)
	}
	return overview.IsOfOutbox(c)
}

// outboxCauses returns the causes of one outbox, including that it did not answer and that its relay is silent.
func outboxCauses(p part[client.Overview], mayViewRelays bool) (causes []client.Cause) {
	o := p.Outbox
	if p.body != nil {
		for _, c := range p.body.Causes {
			if !belongsTo(&c, p) {
				continue
			}
			if c.Kind == "server" && !o.Own { // the kind server would turn the verdict into an outage of the whole mesh
				c.Kind = "relay"
				c.Text = "Outbox " + o.Name + ": " + c.Text
			}
			c.Command += outboxFlag(o)
			causes = append(causes, c)
		}
	} else {
		// An outbox may run without an admin server, or with one that refuses. Neither needs the operator on call.
		expected := o.Admin == client.OutboxAdminNone || p.Reason == client.OutboxRefused
		causes = append(causes, client.Cause{Kind: "relay", Code: client.OutboxUnanswered, NeedsPerson: !expected, Source: o.Source,
			ErrorCode: string(p.Reason), Text: sentence("Outbox " + o.Name + " did not answer: " + p.Detail), Command: "relays"})
	}
	explained := slices.ContainsFunc(causes, func(c client.Cause) bool { return c.Code == client.RelayMissing || c.Code == client.ServerAway })
	if mayViewRelays && o.Relay == client.OutboxRelaySilent && !explained {
		silent := client.Cause{Kind: "relay", Code: client.RelaySilent, NeedsPerson: true, Source: o.Source, Since: o.RelaySeenAt,
			Text: "The relay of outbox " + o.Name + " is silent. Its new events are not sent.", Command: "relays"}
		if p.Reason == client.OutboxNoAdmin {
			silent.Remedy = "Start it. Only if its database is permanently gone, run `jetmesh outbox retire " + o.Source + "`."
		}
		causes = append(causes, silent)
	}
	for i := range causes {
		causes[i].Outbox = o.Name
	}
	return causes
}

// stateOf returns the state of one outbox, by its own causes. It returns "" if the outbox did not answer.
func stateOf(p part[client.Overview], causes []client.Cause) string {
	switch {
	case p.body == nil:
		return ""
	case p.body.State == "away":
		return "away"
	case slices.ContainsFunc(causes, func(c client.Cause) bool { return c.NeedsPerson }):
		return "attention"
	case len(causes) > 0, hasSlowPostgres(p.body):
		return "retrying"
	}
	return "ok"
}

// hasSlowPostgres reports whether an overview has old figures, which no cause shows.
func hasSlowPostgres(o *client.Overview) bool {
	return slices.ContainsFunc(o.Servers, func(s client.ServerState) bool { return s.Slow && s.Name == snapshot.PostgresServer })
}

var shellSafe = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]*$`)

// outboxFlag returns the flag that makes a suggested command run in an outbox.
func outboxFlag(o client.OutboxInfo) string {
	switch {
	case o.Own:
		return ""
	case shellSafe.MatchString(o.Name):
		return " --outbox " + o.Name
	}
	return " --outbox " + o.Source
}
