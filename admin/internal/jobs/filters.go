package jobs

import (
	"context"
	"errors"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/operator"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
)

// CheckWanted refuses to resend an event that an endpoint would drop, and count as handled.
func CheckWanted(e *endpoints.Endpoint, event *mesh.Event) error {
	if e.Owner || e.Wants(event) {
		return nil
	}
	return &operator.StateError{Op: operator.OpReplay, EventID: event.ID, Reason: e.WhyNot(event)}
}

// CheckLetterWanted is [CheckWanted] for a dead letter. It leaves a letter that is missing, malformed or of no endpoint to
// the replay.
func CheckLetterWanted(ctx context.Context, m *mesh.Mesh, seq uint64) error {
	letter, err := engine.Of(m).DeadLetters.DeadLetter(ctx, seq)
	if errors.Is(err, meshtype.ErrNoDeadLetter) {
		return nil
	}
	id, ofEndpoint := endpoints.IDOf(letter.Subscription)
	if err != nil || !ofEndpoint || letter.Consumer == "" {
		return err
	}
	e, err := endpoints.NewRegistry(m).Get(ctx, id)
	if errors.Is(err, endpoints.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return CheckWanted(&e, &letter.Event)
}

// CheckWanted is [CheckLetterWanted] for a job's target. It reads nothing unless the target belongs to an endpoint.
func (t Target) CheckWanted(ctx context.Context, m *mesh.Mesh) error {
	if _, ofEndpoint := endpoints.IDOf(t.Subscription); !ofEndpoint {
		return nil
	}
	return CheckLetterWanted(ctx, m, t.Seq)
}
