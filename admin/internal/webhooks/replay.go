package webhooks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/bulk"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/jobs"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/operator"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookkeeper"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

// replayTarget reads an endpoint that events can be resent to. It refuses an endpoint that owns its consumer: a replay
// there would change the events' status, which requires the permissions for events.
func (s *Handlers) replayTarget(ctx context.Context, id string) (endpoints.Endpoint, webhook.State, error) {
	e, st, err := s.matchCreatedEndpoint(ctx, id, "")
	if err == nil && e.Owner {
		err = problem.New(409, problem.CodeTransition, "the endpoint owns its consumer: use `jetmesh events replay --subscriber "+e.Consumers[0]+"`")
	}
	if err == nil && e.Inheriting {
		err = problem.New(409, problem.CodeTransition, "an admin server has yet to store the types that the endpoint has received: try again in a minute")
	}
	return e, st, err
}

// RedeliverToWebhookEndpoint sends one event to an endpoint again, and discards the event's dead letters at that
// endpoint.
func (s *Handlers) RedeliverToWebhookEndpoint(ctx context.Context, r handler.In[client.RedeliverToWebhookEndpointParams, client.WebhookRedelivery]) (handler.Out, error) {
	e, _, err := s.replayTarget(ctx, r.Id)
	if err != nil {
		return handler.Out{}, err
	}
	event, err := s.findEvent(ctx, &e, r.Body.EventId)
	hidden := !e.Passes(&event) || access.TenantOf(ctx) != nil && !e.Wants(&event)
	if e.Tenant != "" && (errors.Is(err, outbox.ErrNotFound) || err == nil && hidden) { // the same error as for a missing event: it may be another tenant's, or internal
		err = fmt.Errorf("%w: event %s for this endpoint", problem.ErrNotFound, r.Body.EventId)
	}
	if err == nil && slices.Contains(e.Consumers, event.Consumer) { // Redeliver refuses the events of other consumers
		err = jobs.CheckWanted(&e, &event)
	}
	if err != nil {
		return handler.Out{}, err
	}
	tap, action := endpoints.SubscriptionOf(r.Id), operator.Action{By: access.ActorOf(ctx).Name, Reason: r.Body.Reason, ResetRetries: true}
	dead, err := s.Failures.DeadLettersOf(ctx, event.ID)
	if err != nil {
		return handler.Out{}, err
	}
	if err := s.Operator.Redeliver(ctx, tap, event.ID, action); err != nil {
		return handler.Out{}, err
	}
	for _, letter := range dead {
		if letter.Subscription != tap {
			continue
		}
		if err := engine.Of(s.Mesh).DeadLetters.DiscardDeadLetter(ctx, letter.Seq); err != nil && !errors.Is(err, meshtype.ErrNoDeadLetter) {
			return handler.Out{}, err
		}
	}
	return handler.Out{Body: client.WebhookRedelivered{Id: r.Id, EventId: event.ID}}, nil
}

// findEvent reads an event by its id, or the endpoint's copy of the published event with that id.
func (s *Handlers) findEvent(ctx context.Context, e *endpoints.Endpoint, id string) (mesh.Event, error) {
	row, _, err := operator.Schema(s.Schema).Get(ctx, s.DB, id)
	if !errors.Is(err, outbox.ErrNotFound) {
		return row.Event, err
	}
	for _, copyID := range copyIDs(id, e) {
		if row, _, err := operator.Schema(s.Schema).Get(ctx, s.DB, copyID); !errors.Is(err, outbox.ErrNotFound) {
			return row.Event, err
		}
	}
	return mesh.Event{}, err
}

// ReplayToWebhookEndpoint previews or starts a job that resends a period's events, or only its dead letters, to an
// endpoint.
func (s *Handlers) ReplayToWebhookEndpoint(ctx context.Context, r handler.In[handler.None, client.WebhookReplay]) (handler.Out, error) {
	e, st, err := s.replayTarget(ctx, r.Id)
	if err == nil {
		err = access.CheckEndpointConsumers(ctx, e.Consumers)
	}
	if err != nil {
		return handler.Out{}, err
	}
	b, name := r.Body, endpoints.SubscriptionOf(e.ID)
	to, selection := cmp.Or(b.To, s.Mesh.Now().Add(clockskew.Servers)), hookkeeper.SelectionOf(&e)
	if b.MissedOnly {
		if e.Undecided() {
			return handler.Out{}, problem.New(409, problem.CodeTransition, "nobody has chosen the endpoint's tenants: run `jetmesh webhooks update "+e.ID+"` with --tenant NAME or --all-tenants")
		}
		if b.FailedOnly {
			return handler.Out{}, &mesh.FieldError{Field: "missedOnly", Reason: "cannot be given with failedOnly: leave out one of the two"}
		}
		selection = hookkeeper.MissedBy(&e)
		if b.To.IsZero() && !st.Unsent.ChosenAt.IsZero() {
			to = st.Unsent.ChosenAt.Add(clockskew.Servers)
		}
	}
	if !b.From.Before(to) {
		return handler.Out{}, &mesh.FieldError{Field: "from", Reason: "must be in the past, and before to"}
	}
	doc := jobs.Job{Kind: string(client.ReplayWebhooks), Reason: b.Reason, ResetRetries: true, PerSecond: b.PerSecond, Selection: "endpoint " + e.Name}
	selected := func(take func(jobs.Target) error) error {
		for _, consumer := range e.Consumers {
			err := hookkeeper.EachWritten(ctx, s.Operator, consumer, b.From, to, selection, func(id string) error { return take(jobs.Target{ID: id, Subscription: name}) })
			if err != nil {
				return err
			}
		}
		return nil
	}
	if b.FailedOnly {
		doc.Kind = string(client.ReplayDeadLetters)
		selected = func(take func(jobs.Target) error) error {
			return engine.Of(s.Mesh).DeadLetters.EachDeadLetter(ctx, meshtype.DeadFilter{Subscription: name}, func(d meshtype.DeadLetter) error {
				if d.DiedAt.Before(b.From) || !d.DiedAt.Before(to) || access.TenantOf(ctx) != nil && !e.Wants(&d.Event) { // it may be another tenant's, or internal
					return nil
				}
				return take(jobs.Target{ID: d.ID, Seq: d.Seq, Subscription: name})
			})
		}
	}
	withoutCopy := 0
	if u := st.Unsent; !b.FailedOnly {
		doc.Period = &jobs.Period{Endpoint: e.ID, CoversMissed: !u.ChosenAt.IsZero() && !b.From.After(u.TenantsSince) && !to.Before(u.ChosenAt)}
		if withoutCopy, err = hookkeeper.CountWithoutCopy(ctx, s.Operator, &e, b.From, to); err != nil {
			return handler.Out{}, err
		}
	}
	var notes []string
	if b.MissedOnly && access.TenantOf(ctx) == nil {
		purged, err := hookkeeper.PurgedUntil(ctx, s.Operator, &e, b.From, to)
		if err != nil {
			return handler.Out{}, err
		}
		if purged.After(b.From) {
			notes = append(notes, fmt.Sprintf("The missed events from %s to %s may have been purged, and a replay cannot send those.",
				b.From.UTC().Format(time.RFC3339), slices.MinFunc([]time.Time{purged, to}, time.Time.Compare).UTC().Format(time.RFC3339)))
		}
	}
	var out handler.Out
	if t := access.TenantOf(ctx); t != nil {
		doc.Tenant = t.Name
		out, err = s.replayForTenant(ctx, doc, b.DryRun, selected)
	} else {
		out, err = s.jobs().Start(ctx, doc, bulk.Options{DryRun: b.DryRun, Preview: b.Preview}, selected)
	}
	switch body := out.Body.(type) {
	case client.BatchPreview:
		body.WithoutCopy = withoutCopy
		body.Notes = append(body.Notes, notes...)
		out.Body = body
	case client.Job:
		body.WithoutCopy = withoutCopy
		body.Notes = append(body.Notes, notes...)
		out.Body = body
	}
	return out, err
}

// replayForTenant starts a tenant's replay. So that tenants cannot hold up operators' jobs, each gets one small job at
// a time, with no rate limit and no stored preview.
func (s *Handlers) replayForTenant(ctx context.Context, doc jobs.Job, dryRun bool, selected jobs.Selection) (handler.Out, error) {
	if doc.PerSecond > 0 {
		return handler.Out{}, &mesh.FieldError{Field: "perSecond", Reason: "can be set by an operator only: set the endpoint's ratePerSecond"}
	}
	var targets []jobs.Target
	err := selected(func(t jobs.Target) error {
		targets = append(targets, t)
		return access.TenantOf(ctx).CheckReplayLimit(len(targets))
	})
	if n := len(targets); err != nil || dryRun {
		return handler.Out{Body: client.BatchPreview{Total: n, Count: n, Examined: n, Refused: []client.Refusal{}}}, err
	}
	return s.jobs().Start(ctx, doc, bulk.Options{}, jobs.FixedSelection(targets))
}
