package doctor

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/hookqueue"
	"jetmesh/internal/natsx/hookstream"
	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

// maxListedEndpoints bounds the findings about endpoints' states, and separately the findings about their queues.
const maxListedEndpoints = 20

// checkWebhooks reports endpoints whose events are waiting: the endpoint is disabled, failing or paused, or its queue
// is full or late.
var checkWebhooks = check{"webhooks", func(ctx context.Context, e *examination) ([]Finding, error) {
	states, err := webhook.NewStates(e.m).All(ctx)
	if err != nil {
		return nil, err
	}
	e.disabledTaps = map[string]bool{}
	var findings []Finding
	for _, st := range states {
		id, registered := endpoints.IDOf(st.Subscription)
		if registered {
			e.disabledTaps[st.Subscription] = st.Disabled
		} else {
			id = st.Subscription + "." + st.Endpoint
		}
		if f, found := endpointFinding(id, registered, st.State); found {
			f.Subject = id
			findings = append(findings, f)
		}
	}
	healthy := ok("no endpoint is disabled or failing")
	queues, err := webhookQueues(ctx, e, &healthy)
	unsent, sharedErr := sharedGaps(ctx, e)
	err = errors.Join(err, sharedErr)
	findings = slices.Concat(truncateEndpoints(findings), truncateEndpoints(queues), truncateEndpoints(unsent))
	if len(findings) == 0 && err == nil {
		findings = []Finding{healthy}
	}
	return findings, err
}}

func truncateEndpoints(findings []Finding) []Finding {
	if more := len(findings) - maxListedEndpoints; more > 0 {
		return append(findings[:maxListedEndpoints], ok("and %d more endpoints", more).level(Warning, "`jetmesh webhooks ls` lists all"))
	}
	return findings
}

func endpointFinding(id string, registered bool, st webhook.State) (f Finding, found bool) {
	switch {
	case st.Disabled:
		f = ok("disabled %s ago by %s", formatAge(time.Since(st.ChangedAt)), st.ChangedBy).fact("by", st.ChangedBy).fact("since", st.ChangedAt).fact("reason", st.Reason)
		if st.Reason != "" {
			f.Found += ": " + st.Reason
		}
		f.Found += "; its events are waiting"
		return f.level(Warning, "when the receiver works again: `jetmesh webhooks enable %s`", id), true
	case st.PausedUntil.After(time.Now()):
		f = ok("paused by Retry-After until %s", st.PausedUntil.Format(time.RFC3339)).fact("pausedUntil", st.PausedUntil)
		return f.level(Warning, "wait, or end the pause with `jetmesh webhooks enable %s`", id), true
	case !st.FailingSince.IsZero():
		command := "events summary --errors"
		if registered {
			command = "webhooks deliveries " + id + " --outcome failed"
		}
		f = ok("every request has failed for %s", formatAge(time.Since(st.FailingSince))).fact("failingSince", st.FailingSince)
		return f.level(Warning, "`jetmesh %s` shows the responses", command), true
	}
	return f, false
}

// webhookQueues returns the findings about webhook queues. It sets *healthy to the summary to report if there are no
// findings.
func webhookQueues(ctx context.Context, e *examination, healthy *Finding) (findings []Finding, err error) {
	queues, err := hookqueue.Of(e.m).List(ctx)
	if err != nil || len(queues) == 0 {
		return nil, err
	}
	stream := hookstream.Of(e.m.Names).Queues()
	if has, err := hookstream.Usable(ctx, e.m.JetStream(), stream); err != nil {
		return nil, err
	} else if !has {
		return []Finding{ok("%d endpoints need the stream %s, which is missing or denied", len(queues), stream).
			level(Error, "give the NATS users the permissions from `jetmesh topology permissions`, then run `jetmesh topology apply --webhook-queues`")}, nil
	}
	runners, _, err := hookqueue.Of(e.m).Runners(ctx)
	if err != nil {
		return nil, err
	}
	if len(runners) == 0 {
		findings = append(findings, ok("no process is delivering to %d endpoints", len(queues)).level(Warning, "start `jetmesh serve` with the role webhook"))
	}
	paused := func(name string) bool { return queues[name].PausedUntil.After(time.Now()) }
	backlogs, summary, err := queueBacklogs(ctx, e, paused)
	findings = append(findings, backlogs...)
	*healthy = summary
	for _, name := range slices.Sorted(maps.Keys(queues)) {
		if paused(name) {
			f := ok("paused until %s", queues[name].PausedUntil.Format(time.RFC3339)).level(Warning, "`jetmesh subs resume %s` ends the pause", name)
			f.Subject, _ = endpoints.IDOf(name)
			findings = append(findings, f)
		}
	}
	return findings, err
}
