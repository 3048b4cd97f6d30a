package across

import (
	"context"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/peers"
)

const silentRunbook = "docs/operating/runbook.md#silent-outbox"

// meshChecks are the prefixes of the checks that read only what all outboxes share.
var meshChecks = []string{
	"dead_letters", "jobs.", "nats.limits", "nats.storage", "outboxes.unread", "streams.", "subscription", "topics.subscribers", "webhooks",
}

// GetDoctorReport returns the findings of all outboxes. A finding about the whole mesh comes once.
func (s *Handlers) GetDoctorReport(ctx context.Context, r peers.Request) (handler.Out, error) {
	all, err := askAll[client.DoctorReport](ctx, s, r)
	if err != nil {
		return handler.Out{}, err
	}
	merged := client.DoctorReport{Findings: []client.DoctorFinding{}}
	first := map[[3]string]int{} // the part that first had each finding about the whole mesh
	for i := range all {
		p := &all[i]
		merged.Running = merged.Running || p.body != nil && p.body.Running
		if p.body != nil && p.body.AsOf.IsZero() {
			p.body = nil
			p.Reason = client.OutboxTimeout
			p.Detail = "its checks are still running"
		}
		merged.Findings = append(merged.Findings, outboxFindings(*p)...)
		if p.body == nil {
			continue
		}
		if merged.AsOf.IsZero() || p.body.AsOf.Before(merged.AsOf) {
			merged.AsOf = p.body.AsOf
		}
		for _, f := range p.body.Findings {
			key := [3]string{f.Check, f.Subject, string(f.Level)}
			if !slices.ContainsFunc(meshChecks, func(prefix string) bool { return strings.HasPrefix(f.Check, prefix) }) {
				f.Outbox = p.Outbox.Name
			} else if from, seen := first[key]; seen && from != i {
				continue
			}
			first[key] = i
			merged.Findings = append(merged.Findings, f)
		}
	}
	for _, f := range merged.Findings {
		switch f.Level {
		case client.DoctorError:
			merged.Errors++
		case client.DoctorWarning:
			merged.Warnings++
		}
	}
	merged.Asked = all.asked()
	return handler.Out{Body: merged}, nil
}

// outboxFindings returns what an outbox that did not answer cannot report itself.
func outboxFindings(p part[client.DoctorReport]) (findings []client.DoctorFinding) {
	if p.body != nil {
		return nil
	}
	o := p.Outbox
	findings = append(findings, client.DoctorFinding{Check: "outboxes.unanswered", Level: client.DoctorWarning, Outbox: o.Name,
		Found: "not checked: " + p.Detail, Advice: "run jetmesh doctor with this outbox's database", Runbook: silentRunbook})
	if o.Relay == client.OutboxRelaySilent {
		findings = append(findings, client.DoctorFinding{Check: "outboxes.silent", Level: client.DoctorError, Outbox: o.Name,
			Found: "the relay is silent, so new events are not sent", Runbook: silentRunbook,
			Advice: "start the relay. If the database is permanently gone, run jetmesh outbox retire " + o.Source})
	}
	return findings
}
