//go:build unix

package drill

import (
	"slices"
	"time"
)

// maxWebhookDelay is several times the longest fault, and half of a handler's default timeout.
const maxWebhookDelay = 5 * time.Minute

// WebhookCounts summarizes the webhooks that the receiver saw.
type WebhookCounts struct {
	Accepted, Repeats int
	InOrder           int           // webhooks whose order was checked against their predecessor
	LongestDelay      time.Duration // from an event's row to the receiver's acceptance
}

// checkWebhooks compares the received webhooks with the committed events. Each endpoint must accept every event of its
// consumer within maxWebhookDelay, and get no other event. An ordered endpoint must end on each aggregate's newest
// event. It must not get an event before it has accepted the previous one, unless NATS may have lost that one.
func (o *oracle) checkWebhooks() (n WebhookCounts) {
	if o.e.Webhooks == nil {
		return n
	}
	for _, e := range endpoints {
		previous := map[string]Order{} // by aggregate; Orders are sorted
		last := map[string]Order{}     // by aggregate: the event that the endpoint has accepted last
		for _, order := range o.e.Orders {
			row, stored := o.rows[order.EventID]
			if order.Consumer != e.consumer || !stored || row.Status == "skipped" {
				continue
			}
			receipt := o.e.Webhooks[Webhook{e.name, order.EventID}]
			if receipt.Successes == 0 {
				o.addFinding("webhook", order.EventID, "was never accepted by endpoint %s", e.name)
				continue
			}
			delay := receipt.Accepted.Sub(row.CreatedAt)
			n.Accepted++
			n.Repeats += receipt.Successes - 1
			n.LongestDelay = max(n.LongestDelay, delay)
			if delay > maxWebhookDelay {
				o.addFinding("webhook-late", order.EventID, "took %s to endpoint %s", delay.Round(time.Second), e.name)
			}
			if !receipt.Last.Before(o.e.Webhooks[Webhook{e.name, last[order.Aggregate].EventID}].Last) {
				last[order.Aggregate] = order
			}
			ahead, follows := previous[order.Aggregate]
			previous[order.Aggregate] = order
			accepted := o.e.Webhooks[Webhook{e.name, ahead.EventID}].Accepted
			waited := Row{CreatedAt: o.rows[ahead.EventID].CreatedAt, UpdatedAt: accepted}
			if !e.ordered || !follows || inFlightDuring(o.e.HookOutages, waited) {
				continue
			}
			n.InOrder++
			if receipt.Arrived.Before(accepted) {
				o.addFinding("webhook-order", order.EventID, "(number %d of %s) reached endpoint %s %s before that accepted event %s ahead of it",
					order.N, order.Aggregate, e.name, accepted.Sub(receipt.Arrived), ahead.EventID)
			}
		}
		for aggregate, newest := range previous {
			if end := last[aggregate]; e.ordered && end.EventID != newest.EventID {
				o.addFinding("webhook-end", end.EventID, "(number %d of %s) was the last that endpoint %s accepted, not number %d", end.N, aggregate, e.name, newest.N)
			}
		}
	}
	for hook := range o.e.Webhooks {
		if !slices.ContainsFunc(endpoints, func(e endpoint) bool { return e.name == hook.Endpoint && e.consumer == o.orders[hook.EventID].Consumer }) {
			o.addFinding("phantom", hook.EventID, "reached endpoint %s, and was never committed for its consumer", hook.Endpoint)
		}
	}
	return n
}
