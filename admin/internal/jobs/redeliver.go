package jobs

import (
	"context"
	"errors"

	"jetmesh/admin/internal/problem"
	"jetmesh/internal/operator"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// redeliver sends targets to their webhook endpoint in order. After a temporary error, it leaves the remaining targets
// for the next attempt.
func (j *Runner) redeliver(ctx context.Context, doc Job, targets []Target, a operator.Action) []error {
	errs := make([]error, len(targets))
	for i, t := range targets {
		if i > 0 && errs[i-1] != nil && !isRefusal(errs[i-1]) {
			errs[i] = errs[i-1]
			continue
		}
		errs[i] = j.refuseIfPermanent(ctx, doc, t, j.operator.Redeliver(ctx, t.Subscription, t.ID, a))
	}
	return errs
}

// refuseIfPermanent turns an error into a refusal if retrying would not help. Only an operator's job waits for room in
// a full queue, and only while the endpoint is enabled and not failing.
func (j *Runner) refuseIfPermanent(ctx context.Context, doc Job, t Target, err error) error {
	if errors.Is(err, mesh.ErrNoSubscription) {
		return j.refuseIfRemoved(ctx, t)
	}
	if !errors.Is(err, hookqueue.ErrFull) {
		return err
	}
	st, stateErr := webhook.NewStates(j.Bucket.Mesh).Get(ctx, t.Subscription, endpoints.StateKey)
	if doc.Tenant != "" || stateErr == nil && (st.Disabled || !st.FailingSince.IsZero()) {
		return &operator.StateError{Op: operator.OpReplay, EventID: t.ID, Reason: "the endpoint's queue is full: replay again when it has caught up"}
	}
	return err
}

// refuseIfRemoved returns the error for a target whose subscription is missing. A new or restored endpoint may not have
// its subscription yet. The job then waits, because an admin server creates it within seconds.
func (j *Runner) refuseIfRemoved(ctx context.Context, t Target) error {
	id, _ := endpoints.IDOf(t.Subscription)
	switch _, err := endpoints.NewRegistry(j.Bucket.Mesh).Get(ctx, id); {
	case errors.Is(err, endpoints.ErrNotFound):
		return &operator.StateError{Op: operator.OpReplay, EventID: t.ID, Reason: "the endpoint was removed"}
	case err != nil:
		return err
	}
	return problem.New(503, problem.CodeUnavailable, "the endpoint's subscription has not been created yet")
}
