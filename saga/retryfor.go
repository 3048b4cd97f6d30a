package saga

import (
	"context"
	"errors"
	"slices"

	"jetmesh/internal/engine/tuning"
	"jetmesh/mesh"
)

// withinRetryFor reports whether a pass that ended with these failures is exempt from [MaxPasses].
func (r *Relay) withinRetryFor(ctx context.Context, c *claim, failures []error) bool {
	if r.cfg.RetryFor == 0 || c.age >= r.cfg.RetryFor || c.exhausted || tuning.IgnoresRetryFor(ctx) {
		return false
	}
	return slices.ContainsFunc(failures, func(err error) bool { return !errors.As(err, new(*mesh.PermanentError)) })
}

// keepRetrying schedules the next pass, and counts all passes so far as one. The count then grows only by passes that
// never end, so a compensation that kills its process still makes the saga dead, but one unlucky crash does not.
func (r *Relay) keepRetrying(ctx context.Context, c *claim) error {
	delay := min(max(3*c.age, r.cfg.Backoff), r.cfg.MaxBackoff) // the age quadruples, as the usual backoff does
	return r.log.execFenced(ctx, "postpone a saga", `
		update {{schema}}.saga set attempts = 1, owner = '', due_at = now() + $3::interval, updated_at = now(), result = $4::json
		where id = $1::uuid and outcome = 'aborting' and epoch = $2`, c.ID, c.Epoch, withJitter(delay), relayNotes{Retrying: true}.addTo(c.undoState))
}
