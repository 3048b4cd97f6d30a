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
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/outbox"
)

// A stalledQueue is the queue of a webhook endpoint that is not taking events now. An event that its owner has handled
// may still be waiting there.
type stalledQueue struct {
	subscription, name string
	reason             string // why the endpoint takes no events, such as "is paused"
	wants              func(*store.Row) bool
	endpointID         string
}

// states adds an item for each stalled queue at which an event is still waiting, and sets each event's state to its worst
// state at its owner and its endpoints. Call it after the failure records and webhook deliveries were added.
func (t *tracer) states(ctx context.Context, rows []store.Row) error {
	answered, worst := map[[2]string]bool{}, map[string]string{}
	for i := range t.items {
		switch it := &t.items[i]; {
		case it.Kind == "record" && it.Status == meshtype.RecordFailed && it.Subscription != "" && t.chain(it.Subscription) != "":
			answered[[2]string{it.EventId, it.Subscription}] = true
			if it.Details["exhausted"] == true {
				worst[it.EventId] = "exhausted"
			} else {
				worst[it.EventId] = cmp.Or(worst[it.EventId], "retrying")
			}
		case it.Kind == "record" && it.Status != meshtype.RecordReplaying, it.Kind == client.TraceItemsKindWebhookDelivery && it.Status == render.AttemptSucceeded:
			answered[[2]string{it.EventId, it.Subscription}] = true
		}
	}
	queues, err := t.stalledQueues(ctx, rows)
	if fatal := t.ignoreOutage(err, "webhook endpoints"); fatal != nil {
		return fatal
	}
	for _, queue := range queues {
		holds, err := t.backlogOf(ctx, &queue)
		if err != nil { // doctor reports a missing stream
			t.markIncomplete("webhook queues")
			break
		}
		for i := range rows {
			if r := &rows[i]; queue.wants(r) && holds(r) && !answered[[2]string{r.ID, queue.subscription}] {
				worst[r.ID] = cmp.Or(worst[r.ID], "pending")
				t.add([]orderedItem{{traceItem: traceItem{
					At: routedAt(r).UTC(), Kind: "record", EventId: r.ID, Subscription: queue.subscription, Status: outbox.StatusPending,
					Summary: fmt.Sprintf("pending at %s, which %s", queue.name, queue.reason),
					Details: map[string]any{"waitsFor": queue.name, "why": queue.reason, "endpointId": queue.endpointID,
						displayText: fmt.Sprintf("waiting at %s, which %s", queue.name, queue.reason)},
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

// stateOfEvent combines the row's status with the event's worst state at a webhook endpoint, which is "" if none has
// anything left to do.
func stateOfEvent(r *store.Row, atEndpoints string) string {
	switch {
	case atEndpoints == "exhausted", r.Status == outbox.StatusFailed && r.NextRetryAt == nil:
		return "exhausted"
	case atEndpoints == "retrying", r.Status == outbox.StatusFailed:
		return "retrying"
	case r.ReplacedBy() != "":
		return cmp.Or(atEndpoints, stateReplaced)
	case r.Held:
		return "held"
	case r.Status == outbox.StatusDispatching:
		return "in flight"
	case r.Status == outbox.StatusDispatched && r.Unowned:
		return cmp.Or(atEndpoints, "taps only")
	case r.Status == outbox.StatusDispatched:
		return cmp.Or(atEndpoints, "handled")
	}
	return cmp.Or(atEndpoints, r.Status)
}

// stateOfStatus returns the word that a trace shows for the status of a row or a failure record.
func stateOfStatus(status string, exhausted bool) string {
	switch {
	case status == meshtype.RecordFailed && exhausted:
		return "exhausted"
	case status == meshtype.RecordFailed:
		return "retrying"
	case status == meshtype.RecordDispatched:
		return "handled"
	case status == meshtype.RecordReplaying:
		return "replayed"
	case status == meshtype.RecordStarted:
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

// stalledQueues lists the disabled, paused or failing endpoints that receive any of the rows.
func (t *tracer) stalledQueues(ctx context.Context, rows []store.Row) (queues []stalledQueue, err error) {
	if len(rows) == 0 {
		return nil, nil
	}
	snap := t.s.Snapshots.Peek()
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
		return nil, nil
	}
	all, err := t.s.Endpoints.Current(ctx)
	for _, e := range all {
		wants := func(r *store.Row) bool {
			return slices.Contains(e.Consumers, r.Consumer) && e.Wants(&r.Event) && !routedAt(r).Before(e.CreatedAt)
		}
		if reasons[e.ID] == "" || e.Owner || len(queues) >= maxLogs || !slices.ContainsFunc(rows, func(r store.Row) bool { return wants(&r) }) {
			continue
		}
		queues = append(queues, stalledQueue{subscription: endpoints.SubscriptionOf(e.ID), name: "webhook endpoint " + e.Name, reason: reasons[e.ID], wants: wants, endpointID: e.ID})
	}
	return queues, err
}

// routedAt estimates when the endpoints got an event. They do not wait until it is sent to its owner. The result is zero
// for an event that was settled without being sent.
func routedAt(r *store.Row) time.Time {
	switch {
	case r.PublishedAt != nil:
		return *r.PublishedAt
	case r.Status == outbox.StatusPending:
		return r.CreatedAt
	}
	return time.Time{}
}

// routingSlack allows for the delay between an event's publication and its copy in a queue, and for clock skew.
const routingSlack = time.Minute

// backlogOf returns a function that reports whether an event lies within a queue's backlog. Such an event may still have
// been acked already.
func (t *tracer) backlogOf(ctx context.Context, queue *stalledQueue) (func(*store.Row) bool, error) {
	names := hookstream.Of(t.s.Mesh.Names)
	stream, err := t.s.Mesh.Open(ctx, names.Queues())
	var oldest *jetstream.RawStreamMsg
	if err == nil {
		oldest, err = streamread.First(ctx, stream, names.QueueSubject(queue.subscription), 1)
	}
	return func(r *store.Row) bool { return oldest != nil && oldest.Time.Before(routedAt(r).Add(routingSlack)) }, err
}
