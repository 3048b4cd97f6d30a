package doctor

import (
	"context"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/hookqueue"
	"jetmesh/internal/hookstream"
	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

// namedEndpoints is how many endpoints get a line of their own, for their state and for their queue.
const namedEndpoints = 20

// checkWebhooks names the endpoints whose events wait: disabled, failing, paused, or behind a full queue.
var checkWebhooks = check{"webhooks", func(ctx context.Context, e *examination) ([]Finding, error) {
	states, err := webhook.NewStates(e.m).All(ctx)
	if err != nil {
		return nil, err
	}
	e.resting = map[string]bool{}
	var findings []Finding
	for _, st := range states {
		id, made := endpoints.IDOf(st.Subscription)
		if made {
			e.resting[st.Subscription] = st.Disabled
		} else {
			id = st.Subscription + "." + st.Endpoint
		}
		if f, found := endpointState(id, made, st.State); found {
			f.Subject = id
			findings = append(findings, f)
		}
	}
	queues, err := webhookQueues(ctx, e)
	if findings = append(fewEndpoints(findings), fewEndpoints(queues)...); len(findings) == 0 && err == nil {
		findings = []Finding{ok("no endpoint is disabled or failing")}
	}
	return findings, err
}}

func fewEndpoints(findings []Finding) []Finding {
	if more := len(findings) - namedEndpoints; more > 0 {
		return append(findings[:namedEndpoints], ok("and %d more endpoints", more).level(Warning, "`jetmesh webhooks ls` lists all"))
	}
	return findings
}

func endpointState(id string, made bool, st webhook.State) (f Finding, found bool) {
	switch {
	case st.Disabled:
		f = ok("disabled %s ago by %s", age(time.Since(st.ChangedAt)), st.ChangedBy).fact("by", st.ChangedBy).fact("since", st.ChangedAt).fact("reason", st.Reason)
		if st.Reason != "" {
			f.Found += ": " + st.Reason
		}
		f.Found += "; its events wait"
		return f.level(Warning, "when the receiver works again: `jetmesh webhooks enable %s`", id), true
	case st.PausedUntil.After(time.Now()):
		f = ok("asked by Retry-After for a pause until %s", st.PausedUntil.Format(time.RFC3339)).fact("pausedUntil", st.PausedUntil)
		return f.level(Warning, "wait, or end the pause with `jetmesh webhooks enable %s`", id), true
	case !st.FailingSince.IsZero():
		command := "events summary --errors"
		if made {
			command = "webhooks deliveries " + id + " --outcome failed"
		}
		f = ok("every request has failed for %s", age(time.Since(st.FailingSince))).fact("failingSince", st.FailingSince)
		return f.level(Warning, "`jetmesh %s` shows the answers", command), true
	}
	return f, false
}

func webhookQueues(ctx context.Context, e *examination) (findings []Finding, err error) {
	queues, err := hookqueue.Of(e.m).List(ctx)
	if err != nil || len(queues) == 0 {
		return nil, err
	}
	stream := hookstream.Of(e.m.Names).Queues()
	if has, err := hookstream.Usable(ctx, e.m.JetStream(), stream); err != nil {
		return nil, err
	} else if !has {
		return []Finding{ok("%d endpoints need the stream %s, which is missing or denied", len(queues), stream).
			level(Error, "give the NATS users the rights of `jetmesh topology permissions`, then run `jetmesh topology apply --webhook-queues`")}, nil
	}
	runners, _, err := hookqueue.Of(e.m).Runners(ctx)
	if err != nil {
		return nil, err
	}
	if len(runners) == 0 {
		findings = append(findings, ok("no process delivers to %d endpoints", len(queues)).level(Warning, "start `jetmesh serve` with the role webhook"))
	}
	gaps, err := hookqueue.Of(e.m).Gaps(ctx)
	for _, name := range slices.Sorted(maps.Keys(queues)) {
		var f Finding
		switch until := queues[name].PausedUntil; {
		case len(gaps[name]) > 0:
			g := gaps[name][0]
			f = ok("its queue was full; events since %s wait in outbox %s", g.Since.UTC().Format(time.RFC3339), g.Source).fact("since", g.Since).
				level(Warning, "fix the endpoint before --retention purges the events; an admin server on that outbox refills the queue")
		case until.After(time.Now()):
			f = ok("paused until %s", until.Format(time.RFC3339)).level(Warning, "`jetmesh subs resume %s` ends the pause", name)
		default:
			continue
		}
		f.Subject, _ = endpoints.IDOf(name)
		findings = append(findings, f)
	}
	return findings, err
}
