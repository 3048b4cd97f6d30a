package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/text/setting"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
)

const (
	webhooksCheck = "webhooks"
	// maxListedEndpoints bounds the findings about endpoints' states, and separately the findings about their queues.
	maxListedEndpoints = 20
	// repairTime is how long the refill after a restart of NATS may take before it is reported.
	repairTime = time.Minute
)

// webhookFindings reports endpoints whose events are waiting: the endpoint is disabled, failing or paused, or its queue
// is full or late.
func (e *examination) webhookFindings(ctx context.Context, facts *subhealth.Facts) (findings []Finding, err error) {
	for _, name := range slices.Sorted(maps.Keys(facts.Endpoints)) {
		for _, endpoint := range facts.Endpoints[name] {
			for _, c := range subhealth.WorstAndMissed(endpoint.Conditions(facts.Now)) {
				f := conditionFinding(webhooksCheck, endpoint.ID, c)
				if c.State == subhealth.Disabled {
					f.Found += fmt.Sprintf("; by %s, %s ago; its events are waiting", endpoint.ChangedBy, formatAge(facts.Now.Sub(endpoint.ChangedAt)))
				}
				findings = append(findings, f)
			}
		}
	}
	unsent, err := sharedGaps(ctx, e)
	findings = slices.Concat(e.unwatchedQueues(ctx, facts), truncateEndpoints(findings), truncateEndpoints(e.queueFindings(ctx, facts)), truncateEndpoints(unsent))
	if len(findings) == 0 && err == nil && facts.Endpoints != nil {
		findings = []Finding{calmQueues(facts)}
	}
	for i := range findings {
		findings[i].Check = webhooksCheck
	}
	return findings, err
}

// unwatchedQueues reports queues of which no outbox keeps a checkpoint.
func (e *examination) unwatchedQueues(ctx context.Context, facts *subhealth.Facts) []Finding {
	if len(facts.Queues.ByName) == 0 {
		return nil
	}
	if depths, err := hookqueue.Of(e.m).Depths(ctx, "*"); err != nil || len(depths.Witnesses) > 0 { // after an error, the facts are unread
		return nil
	}
	f := ok("no admin server watches them, so a loss of NATS's data would lose waiting webhooks").
		level(Warning, "run an admin server on each outbox whose events the endpoints get")
	f.Subject = "queues"
	return []Finding{f}
}

func truncateEndpoints(findings []Finding) []Finding {
	if more := len(findings) - maxListedEndpoints; more > 0 {
		return append(findings[:maxListedEndpoints], ok("and %s", quantity.Of(more, "more endpoint")).level(Warning, "`jetmesh webhooks ls` lists all"))
	}
	return findings
}

func calmQueues(facts *subhealth.Facts) Finding {
	events, queues := 0, 0
	for _, q := range facts.Queues.ByName {
		events += q.Waiting
		queues += min(q.Waiting, 1)
	}
	if events == 0 {
		return ok("no endpoint is disabled or failing, and the queues are empty")
	}
	return ok("no endpoint is disabled or failing; %s waiting in %s", quantity.Phrase(events, "event is", "events are"), quantity.Of(queues, "queue")).fact("waiting", events)
}

// queueFindings reports the queues that have no process, or are full, late or paused.
func (e *examination) queueFindings(ctx context.Context, facts *subhealth.Facts) (findings []Finding) {
	queues := facts.Queues.ByName
	var unserved Finding
	for _, name := range slices.Sorted(maps.Keys(queues)) {
		q, h := queues[name], facts.Of(facts.Queues.Subscription(name))
		id, _ := endpoints.IDOf(name)
		if c, found := h.Find(subhealth.NoProcess); found && unserved.Level != Error {
			unserved = conditionFinding(webhooksCheck, "", c)
			unserved.Found = "no process is delivering to " + quantity.Of(len(queues), "endpoint")
			unserved.unserved = true
		}
		var f Finding
		if c, found := h.Find(subhealth.Behind, subhealth.Paused); found && c.Endpoint == "" {
			f = conditionFinding(webhooksCheck, id, c)
		}
		if i := slices.IndexFunc(q.Gaps, func(g hookqueue.Gap) bool { return !g.Lost || facts.Now.Sub(g.Until) > repairTime }); i >= 0 {
			g, why := q.Gaps[i], "its queue was full"
			if g.Lost {
				why = "NATS may have lost some"
			}
			f = ok("%s waiting, the oldest for %s; %s, and events since %s wait in outbox %s",
				quantity.Phrase(q.Waiting, "event is", "events are"), formatAge(facts.Now.Sub(q.OldestAt())), why, g.Since.UTC().Format(time.RFC3339), e.outboxName(ctx, g.Source)).fact("since", g.Since).
				level(Warning, "fix the endpoint before the relay's %s purges the events; an admin server on that outbox refills the queue", setting.Name("Retention", "--retention"))
			f.Subject = id
		}
		if f.Level != "" {
			findings = append(findings, f.fact("waiting", q.Waiting).fact("oldest", q.OldestAt()))
		}
	}
	if unserved.Level != "" {
		findings = slices.Insert(findings, 0, unserved)
	}
	return findings
}

// sharedGaps returns a finding for each outbox that has yet to resend what an endpoint has missed.
func sharedGaps(ctx context.Context, e *examination) (findings []Finding, err error) {
	gaps, err := hookqueue.Of(e.m).SharedGaps(ctx)
	for _, g := range gaps[:min(len(gaps), maxListedEndpoints+1)] {
		f := ok("it has missed the events of %s since %s, and outbox %s has not resent its own", g.Gap.Consumer, g.Gap.Since.UTC().Format(time.RFC3339), e.outboxName(ctx, g.Gap.Source)).
			fact("since", g.Gap.Since).level(Warning, "start an admin server on that outbox before the relay's %s purges the events", setting.Name("Retention", "--retention"))
		f.Subject, _ = endpoints.IDOf(g.Subscription)
		findings = append(findings, f)
	}
	return findings, err
}

func (e *examination) outboxName(ctx context.Context, source string) string {
	return outboxname.Lookup(ctx, e.m.JetStream(), e.m.Names, map[string]string{source: ""})[source]
}
