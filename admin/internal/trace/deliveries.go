package trace

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"golang.org/x/sync/errgroup"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/render"
	"jetmesh/admin/notify"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/webhook"
)

// maxLogs limits the number of endpoints, and of rules, whose logs one trace reads.
const maxLogs = 200

var batchID = regexp.MustCompile(`^` + webhook.BatchIDPrefix + `[0-9a-f]{32}$`)

// eventsOfBatch returns the event ids of a webhook batch, if the traced id is a batch id.
func (t *tracer) eventsOfBatch(ctx context.Context) (ids []string, err error) {
	if t.onlyAggregate() || !batchID.MatchString(t.id) || !t.may(ctx, access.ViewEndpoints, "webhook deliveries") {
		return nil, nil
	}
	for _, failures := range []bool{false, true} { // try the failure log too, which keeps older entries
		found, next, err := endpoints.Attempts{Mesh: t.s.Mesh}.Search(ctx, endpoints.Query{EventID: t.id, Failed: failures}, maxEvents, 0)
		if err != nil {
			return nil, t.ignoreOutage(err, "webhook deliveries")
		}
		for i := range found {
			ids = append(ids, found[i].EventIDs()...)
		}
		if len(ids) > 0 {
			return slices.Compact(slices.Sorted(slices.Values(ids))), nil
		}
		if next > 0 {
			t.markIncomplete("older webhook deliveries (`jetmesh webhooks deliveries ID --event` searches all of one endpoint)")
		}
	}
	return nil, nil
}

// deliveries adds the latest webhook requests that carried the traced events.
func (t *tracer) deliveries(ctx context.Context, rows []store.Row) error {
	if len(rows) == 0 {
		return nil
	}
	all, err := t.s.Endpoints.Current(ctx)
	if fatal := t.ignoreOutage(err, "webhook endpoints"); fatal != nil || err != nil {
		return fatal
	}
	list := slices.DeleteFunc(all, func(e *endpoints.Endpoint) bool {
		return !slices.ContainsFunc(rows, func(r store.Row) bool {
			return slices.Contains(e.Consumers, r.Consumer) && (len(all) <= maxLogs || e.Wants(&r.Event))
		})
	})
	if len(list) > maxLogs {
		t.markIncomplete(fmt.Sprintf("webhook deliveries to all but the latest %d endpoints", maxLogs))
		list = list[len(list)-maxLogs:]
	}
	ids := map[string]bool{}
	for i := range rows {
		ids[rows[i].ID] = true
	}
	err = inParallel(len(list), func(i int) error {
		e := list[i]
		return t.attempts(ctx, e.ID, ids, func(a *endpoints.Attempt, it *traceItem) {
			it.Kind = client.TraceItemsKindWebhookDelivery
			it.Subscription = endpoints.SubscriptionOf(e.ID)
			it.Summary = fmt.Sprintf("attempt %d at webhook endpoint %s %s%s", a.Number, e.Name, it.Status, errorSuffix(a.ErrorCode, a.Error))
			it.Details = map[string]any{"endpointId": e.ID, "attempt": a.Number, "status": a.Status, "durationMs": render.Millis(a.Duration)}
			if batch := a.BatchID(); batch != "" {
				it.Summary = "in " + batch + ": " + it.Summary
				it.Details["batchId"] = batch
			}
			if a.Halved != nil {
				it.Summary += "; the batch was sent again in halves"
			}
		})
	})
	return t.ignoreOutage(err, "webhook deliveries")
}

// notifications adds the notifications about failures of the records found.
func (t *tracer) notifications(ctx context.Context) error {
	if len(t.failed) == 0 {
		return nil
	}
	rules, err := t.s.Notifier.Rules.List(ctx)
	if fatal := t.ignoreOutage(err, "notification rules"); fatal != nil || err != nil {
		return fatal
	}
	if len(rules) > maxLogs {
		t.markIncomplete(fmt.Sprintf("notifications by all but the latest %d rules", maxLogs))
		rules = rules[len(rules)-maxLogs:]
	}
	err = inParallel(len(rules), func(i int) error {
		rule := &rules[i]
		return t.attempts(ctx, notify.LogOf(rule.ID), t.failed, func(a *endpoints.Attempt, it *traceItem) {
			it.Kind = client.TraceItemsKindNotification
			it.Summary = fmt.Sprintf("notification by rule %s to %s %s%s", rule.Name, a.Answer, it.Status, errorSuffix(a.ErrorCode, a.Error))
			it.Details = map[string]any{"ruleId": rule.ID, "receiver": a.Answer, "source": a.EventType, "attempts": a.Number}
		})
	})
	return t.ignoreOutage(err, "notifications")
}

// attempts adds an item for each entry about one of the ids in an endpoint's or a rule's log.
func (t *tracer) attempts(ctx context.Context, log string, ids map[string]bool, describe func(*endpoints.Attempt, *traceItem)) error {
	var items []orderedItem
	err := endpoints.Attempts{Mesh: t.s.Mesh}.Of(ctx, log, ids, func(a endpoints.Attempt) {
		it := t.itemFor(a.EventID)
		it.At = a.StartedAt.UTC()
		it.Status = render.AttemptFailed
		if a.Succeeded {
			it.Status = render.AttemptSucceeded
		}
		describe(&a, &it)
		items = append(items, orderedItem{traceItem: it, chain: log, position: [3]int{len(items)}})
	})
	t.add(items)
	return err
}

// inParallel calls fn for 0 to n-1, at most maxConcurrency at a time, and returns the first error.
func inParallel(n int, fn func(i int) error) error {
	var g errgroup.Group
	g.SetLimit(maxConcurrency)
	for i := range n {
		g.Go(func() error { return fn(i) })
	}
	return g.Wait()
}
