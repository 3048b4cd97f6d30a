package overview

import (
	"fmt"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/subhealth"
)

// The errorCodes of causes about events that an endpoint has not got.
const (
	endpointMissed       = "endpoint_missed"
	endpointAwaitsResend = "endpoint_awaits_resend"
)

// webhookCauses adds a cause for each endpoint that is disabled, paused or failing, or whose queue is behind.
func (s *Handlers) webhookCauses(o *draft, snap *snapshot.Snapshot, facts *subhealth.Facts) {
	for i := range snap.Endpoints {
		e := &snap.Endpoints[i]
		var queue subhealth.Health
		if e.Queued {
			queue = facts.Of(facts.Queues.Subscription(e.Subscription))
		}
		h := snap.EndpointState(e).Health(queue, facts.Now)
		conditions := slices.DeleteFunc(h.Conditions, func(c subhealth.Condition) bool {
			return c.Endpoint == "" && c.State != subhealth.Behind && c.State != subhealth.Paused
		})
		for _, from := range subhealth.WorstAndMissed(conditions) {
			c := client.Cause{
				Kind: "webhook", Code: client.EndpointFailing, EndpointId: e.Id, Subscription: e.Subscription, NeedsPerson: from.Level == subhealth.Attention,
				Text: "Endpoint " + e.Name + " " + from.Evidence + ".", Remedy: sentence(from.Remedy), Since: from.Since, Command: "webhooks show " + e.Id,
			}
			if from.State == subhealth.Disabled {
				c.Code = client.EndpointDisabled
				c.Error = e.EnabledReason
			} else if from.Endpoint == "" {
				c.ErrorCode = "queue_late"
				c.Count = e.Waiting
			} else if from.State == subhealth.Missed {
				c.ErrorCode = endpointMissed
			}
			o.add(codedCause(c))
		}
	}
	s.addSharedGaps(o, snap)
}

// addSharedGaps adds a cause for each outbox that has yet to resend what an endpoint has missed. It needs a person unless
// an admin server of that outbox has registered lately.
func (s *Handlers) addSharedGaps(o *draft, snap *snapshot.Snapshot) {
	names, seen := s.OutboxNames(), map[[2]string]bool{}
	for _, g := range snap.SharedGaps {
		i := slices.IndexFunc(snap.Endpoints, func(e client.WebhookEndpoint) bool { return e.Subscription == g.Subscription })
		if key := [2]string{g.Subscription, g.Gap.Source}; i >= 0 && names[g.Gap.Source] != "" && !seen[key] {
			seen[key] = true
			served := slices.ContainsFunc(snap.Outboxes, func(r client.Outbox) bool { return r.Source == g.Gap.Source && snap.At.Sub(r.SeenAt) < 2*time.Minute })
			o.add(codedCause(client.Cause{
				Kind: "webhook", Code: client.EndpointFailing, ErrorCode: endpointAwaitsResend, EndpointId: snap.Endpoints[i].Id, Subscription: g.Subscription, NeedsPerson: !served,
				Text:  fmt.Sprintf("Endpoint %s has missed events, which an admin server of outbox %s must resend.", snap.Endpoints[i].Name, names[g.Gap.Source]),
				Since: g.Gap.Since.UTC(), Command: "relays",
			}))
		}
	}
}
