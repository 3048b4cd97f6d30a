package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/hookqueue"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/text/setting"
	"jetmesh/webhook/endpoints"
)

const (
	webhooksCheck = "webhooks"
	// maxListedEndpoints bounds the findings about endpoints' states, and separately the findings about their queues.
	maxListedEndpoints = 20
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
	findings = slices.Concat(truncateEndpoints(findings), truncateEndpoints(e.queueFindings(ctx, facts)), truncateEndpoints(unsent))
	if len(findings) == 0 && err == nil && facts.Endpoints != nil {
		findings = []Finding{calmQueues(facts)}
	}
	for i := range findings {
		findings[i].Check = webhooksCheck
	}
	return findings, err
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
		}
		var f Finding
		if c, found := h.Find(subhealth.Behind, subhealth.Paused); found && c.Endpoint == "" {
			f = conditionFinding(webhooksCheck, id, c)
		}
		if len(q.Gaps) > 0 {
			g := q.Gaps[0]
			f = ok("%s waiting, the oldest for %s; its queue was full, and events since %s wait in outbox %s",
				quantity.Phrase(q.Waiting, "event is", "events are"), formatAge(facts.Now.Sub(q.OldestAt())), g.Since.UTC().Format(time.RFC3339), e.outboxName(ctx, g.Source)).fact("since", g.Since).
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
