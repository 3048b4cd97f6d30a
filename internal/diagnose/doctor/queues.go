package doctor

import (
	"context"
	"fmt"
	"time"

	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/hookqueue"
	"jetmesh/internal/text/setting"
	"jetmesh/webhook/endpoints"
)

// queueLateAfter is how long an event may wait in a webhook queue before doctor reports the queue.
var queueLateAfter = hookqueue.LateAfter

// queueBacklogs returns a finding for each webhook queue that is full or late, and a summary of all queues.
func queueBacklogs(ctx context.Context, e *examination, paused func(queue string) bool) (findings []Finding, summary Finding, err error) {
	backlogs, err := hookqueue.Of(e.m).Backlogs(ctx)
	events, oldest := 0, time.Duration(0)
	for _, b := range backlogs {
		id, _ := endpoints.IDOf(b.Queue)
		var waited time.Duration
		if !b.Oldest.IsZero() {
			waited = max(e.m.Now().Sub(b.Oldest), 0)
		}
		events = events + b.Events()
		oldest = max(oldest, waited)
		f := ok("%d events are waiting, the oldest for %s", b.Events(), formatAge(waited)).fact("waiting", b.Events()).fact("oldest", b.Oldest)
		switch {
		case len(b.Gaps) > 0:
			g := b.Gaps[0]
			f.Found += fmt.Sprintf("; its queue was full, and events since %s wait in outbox %s", g.Since.UTC().Format(time.RFC3339), e.outboxName(ctx, g.Source))
			f = f.fact("since", g.Since).level(Warning, "fix the endpoint before the relay's %s purges the events; an admin server on that outbox refills the queue",
				setting.Name("Retention", "--retention"))
		case waited >= queueLateAfter && !e.disabledTaps[b.Queue] && !paused(b.Queue): // disabled and paused endpoints have their own finding
			f = f.level(Warning, "`jetmesh webhooks deliveries %s` shows whether requests fail or are slow; if they are slow, raise its %s", id,
				setting.Name("concurrency", "--concurrency"))
		default:
			continue
		}
		f.Subject = id
		findings = append(findings, f)
	}
	if events == 0 {
		return findings, ok("no endpoint is disabled or failing, and the queues are empty"), err
	}
	return findings, ok("no endpoint is disabled or failing; %d events are waiting in %d queues, the oldest for %s", events, len(backlogs), formatAge(oldest)).fact("waiting", events), err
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
