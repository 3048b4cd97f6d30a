package trace

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/diagnose/subview"
	"jetmesh/internal/natsx/hookstream"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook/endpoints"
)

// A stalledTap is a tap or webhook queue that is not taking events now. An event that its owner has handled may still
// be waiting there.
type stalledTap struct {
	subscription, name string
	reason             string // why the tap takes no events, such as "is paused"
	wants              func(*outbox.Row) bool
	endpointID         string
	durable            *mesh.Durable // the tap's durable; nil for a webhook queue
}

// states adds an item for each stalled tap at which an event is still waiting, and sets each event's state to its worst
// state at any subscription. Call it after the failure records and webhook deliveries were added.
func (t *tracer) states(ctx context.Context, rows []outbox.Row) error {
	answered, worst := map[[2]string]bool{}, map[string]string{}
	for i := range t.items {
		switch it := &t.items[i]; {
		case it.Kind == "record" && it.Status == mesh.RecordFailed && it.Subscription != "" && t.chain(it.Subscription) != "":
			answered[[2]string{it.EventId, it.Subscription}] = true
			if it.Details["exhausted"] == true {
				worst[it.EventId] = "exhausted"
			} else {
				worst[it.EventId] = cmp.Or(worst[it.EventId], "retrying")
			}
		case it.Kind == "record" && it.Status != mesh.RecordReplaying, it.Kind == client.TraceItemsKindWebhookDelivery && it.Status == render.AttemptSucceeded:
			answered[[2]string{it.EventId, it.Subscription}] = true
		}
	}
	taps, err := t.stalledTaps(ctx, rows)
	if fatal := t.ignoreOutage(err, "webhook endpoints"); fatal != nil {
		return fatal
	}
	for _, tap := range taps {
		holds, err := t.backlogOf(ctx, &tap)
		if err != nil { // doctor reports a missing stream
			t.markIncomplete("webhook queues")
			break
		}
		for i := range rows {
			if r := &rows[i]; r.PublishedAt != nil && tap.wants(r) && holds(r) && !answered[[2]string{r.ID, tap.subscription}] {
				worst[r.ID] = cmp.Or(worst[r.ID], "pending")
				t.add([]orderedItem{{traceItem: traceItem{
					At: r.PublishedAt.UTC(), Kind: "record", EventId: r.ID, Subscription: tap.subscription, Status: outbox.StatusPending,
					Summary: fmt.Sprintf("pending at %s, which %s", tap.name, tap.reason),
					Details: map[string]any{"waitsFor": tap.name, "why": tap.reason, "endpointId": tap.endpointID,
						displayText: fmt.Sprintf("waiting at %s, which %s", tap.name, tap.reason)},
				}}})
			}
		}
	}
	states := map[string]string{}
	for i := range rows {
		states[rows[i].ID] = stateOfEvent(&rows[i], worst[rows[i].ID])
	}
	for i := range t.items {
		if it := &t.items[i]; it.Kind == "event" && states[it.EventId] != "" {
			it.Details["state"] = states[it.EventId]
		}
	}
	return t.markPostponed(ctx, rows, func(id string) bool { return worst[id] == "retrying" || worst[id] == "exhausted" })
}

// stateReplaced is the state of a skipped event in whose place an edited copy was written.
const stateReplaced = "replaced"

// stateOfEvent combines the row's status with the event's worst state at a tap, which is "" if no tap has anything left
// to do.
func stateOfEvent(r *outbox.Row, atTaps string) string {
	switch {
	case atTaps == "exhausted", r.Status == outbox.StatusFailed && r.NextRetryAt == nil:
		return "exhausted"
	case atTaps == "retrying", r.Status == outbox.StatusFailed:
		return "retrying"
	case r.ReplacedBy() != "":
		return cmp.Or(atTaps, stateReplaced)
	case r.Held:
		return "held"
	case r.Status == outbox.StatusDispatching:
		return "in flight"
	case r.Status == outbox.StatusDispatched && r.Unowned:
		return cmp.Or(atTaps, "taps only")
	case r.Status == outbox.StatusDispatched:
		return cmp.Or(atTaps, "handled")
	}
	return cmp.Or(atTaps, r.Status)
}

// stateOfStatus returns the word that a trace shows for the status of a row or a failure record.
func stateOfStatus(status string, exhausted bool) string {
	switch {
	case status == mesh.RecordFailed && exhausted:
		return "exhausted"
	case status == mesh.RecordFailed:
		return "retrying"
	case status == mesh.RecordDispatched:
		return "handled"
	case status == mesh.RecordReplaying:
		return "replayed"
	case status == mesh.RecordStarted:
		return "in flight"
	}
	return status
}

func generationSuffix(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(" in generation %d", n)
}

// stalledTaps lists the disabled, paused or failing endpoints that receive any of the rows, and the taps that are
// paused or have no running process.
func (t *tracer) stalledTaps(ctx context.Context, rows []outbox.Row) (taps []stalledTap, err error) {
	if len(rows) == 0 {
		return nil, nil
	}
	snap := t.s.Snapshots.Peek()
	runs := subview.ProcessesBySubscription(snap.Processes)
	for i := range snap.Subscriptions {
		d := snap.Subscriptions[i].Durable
		if d == nil || d.Kind != mesh.KindTap {
			continue
		}
		tap := stalledTap{subscription: d.Subscription, name: d.Subscription, durable: d, wants: func(r *outbox.Row) bool { return slices.Contains(d.Consumers, r.Consumer) }}
		switch {
		case !access.ActorOf(ctx).May("outbox:subscription:view"):
		case d.Paused:
			tap.reason = "is paused"
		case d.Waiting == 0 && len(runs[d.Subscription]) == 0:
			tap.reason = "has no running process"
		}
		if tap.reason != "" {
			taps = append(taps, tap)
		}
	}
	reasons := map[string]string{}
	for i := range snap.Endpoints {
		switch e := &snap.Endpoints[i]; {
		case !e.Enabled:
			reasons[e.Id] = "is disabled"
		case !e.PausedUntil.IsZero(), snap.IsQueuePaused(e.Subscription):
			reasons[e.Id] = "is paused"
		case !e.FailingSince.IsZero():
			reasons[e.Id] = "is failing"
		}
	}
	if len(reasons) == 0 || !access.ActorOf(ctx).May(access.ViewEndpoints) {
		return taps, nil
	}
	all, err := t.s.Endpoints.Current(ctx)
	for _, e := range all {
		wants := func(r *outbox.Row) bool {
			return slices.Contains(e.Consumers, r.Consumer) && e.Wants(&r.Event) && r.PublishedAt != nil && !r.PublishedAt.Before(e.CreatedAt)
		}
		if reasons[e.ID] == "" || e.Owner || len(taps) >= maxLogs || !slices.ContainsFunc(rows, func(r outbox.Row) bool { return wants(&r) }) {
			continue
		}
		taps = append(taps, stalledTap{subscription: endpoints.SubscriptionOf(e.ID), name: "webhook endpoint " + e.Name, reason: reasons[e.ID], wants: wants, endpointID: e.ID})
	}
	return taps, err
}

// routingSlack allows for the delay between an event's publication and its copy in a queue, and for clock skew.
const routingSlack = time.Minute

// backlogOf returns a function that reports whether an event lies within a tap's backlog. Such an event may still have
// been acked already.
func (t *tracer) backlogOf(ctx context.Context, tap *stalledTap) (func(*outbox.Row) bool, error) {
	if d := tap.durable; d != nil {
		return func(r *outbox.Row) bool { return uint64(r.StreamSeq) > d.Delivered }, nil
	}
	names := hookstream.Of(t.s.Mesh.Names)
	stream, err := t.s.Mesh.Open(ctx, names.Queues())
	var oldest *jetstream.RawStreamMsg
	if err == nil {
		oldest, err = streamread.First(ctx, stream, names.QueueSubject(tap.subscription), 1)
	}
	return func(r *outbox.Row) bool { return oldest != nil && oldest.Time.Before(r.PublishedAt.Add(routingSlack)) }, err
}
