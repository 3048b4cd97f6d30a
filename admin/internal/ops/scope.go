package ops

import (
	"context"
	"errors"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Owns reports whether a scope has a subscription with all its consumers. No scope has a webhook endpoint's queue.
func Owns(scope access.Scope, sub *meshtype.SubscriptionState) bool {
	return scope == nil || sub.Kind == meshtype.KindOwner && scope.Covers(sub.Consumers...)
}

// outline returns what a team sees of another's subscription: name, state and counts. It lists the fields that stay, so
// that a new field is withheld.
func outline(sub *client.Subscription) client.Subscription {
	shown := client.Subscription{
		Name: sub.Name, Kind: sub.Kind, Consumers: sub.Consumers, Service: sub.Service, Exists: sub.Exists, Paused: sub.Paused, PausedUntil: sub.PausedUntil,
		Lag: sub.Lag, AckPending: sub.AckPending, Parked: sub.Parked, Floor: sub.Floor, Processes: sub.Processes, Counts: sub.Counts, States: sub.States,
		Withheld: access.ViewSubscriptions,
	}
	if sub.Health != nil {
		shown.Health = new(outlineHealth(sub.Health))
	}
	return shown
}

// outlineHealth drops the conditions, whose sentences hold tenants, event ids and errors.
func outlineHealth(h *client.SubscriptionHealth) client.SubscriptionHealth {
	return client.SubscriptionHealth{State: h.State, Level: h.Level, Waiting: h.Waiting, Retrying: h.Retrying, Exhausted: h.Exhausted, OldestAt: h.OldestAt}
}

// outlineService reduces the subscriptions of a service that are not own. Only a team with a share sees its processes.
func outlineService(service *client.Service, own map[string]bool) {
	shares, whole := false, true
	for i := range service.Subscriptions {
		if sub := &service.Subscriptions[i]; own[sub.Name] {
			shares = true
		} else {
			sub.Health = outlineHealth(&sub.Health)
			whole = false
		}
	}
	if !shares {
		service.Processes = []client.ServiceProcess{}
		service.Withheld = access.ViewSubscriptions
	}
	service.Running = slices.DeleteFunc(service.Running, func(run client.RunningHandler) bool { return !own[run.Subscription] })
	if (!shares || !whole) && !own[service.Health.Subscription] {
		service.Health = client.ServiceHealth{State: service.Health.State, Level: service.Health.Level, Subscription: service.Health.Subscription}
	}
}

// checkRun returns an error unless the current operation may reach a run. A run names no consumer, so in a subscription
// that several teams share, the event's row decides.
func (s *Handlers) checkRun(ctx context.Context, run roster.Run) error {
	refusal := s.CheckSubscription(ctx, run.Subscription)
	if refusal == nil {
		return refusal
	}
	row, _, err := operator.Schema(s.Schema).Get(ctx, s.DB, run.EventID)
	switch {
	case errors.Is(err, outbox.ErrNotFound):
		return refusal
	case err != nil:
		return err
	}
	return access.CheckScope(ctx, row.Consumer)
}

// checkWait refuses the result of a wait that tells of another team's subscriber.
func checkWait(ctx context.Context, result outbox.WaitResult) error {
	scope := access.ScopeOf(ctx)
	var own, others []string
	for _, c := range result.Consumers {
		if scope.Covers(c.Consumer) {
			own = append(own, c.Consumer)
		} else {
			others = append(others, c.Consumer)
		}
	}
	switch {
	case len(others) == 0:
		return nil
	case len(own) == 0:
		return access.CheckScope(ctx, others...)
	}
	return &mesh.FieldError{Field: "subscriber", Reason: "is needed, because other teams get this event too: name one of yours, such as " + own[0]}
}
