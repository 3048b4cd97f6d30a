package webhook

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"jetmesh/internal/engine"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/obs/advice"
	"jetmesh/mesh"
)

// CheckConsumer returns a [mesh.FieldError] if cfg would join a subscription that a service already runs. Processes
// with the same subscription name share its events, so a wrong consumer would divert some of that service's events to
// the endpoint.
//
// The check compares the subscription's stored retry limit, which is much higher for webhooks than for handlers.
// If no limit is stored, CheckConsumer only logs a warning.
func (cfg Config) CheckConsumer(ctx context.Context, m *mesh.Mesh) error {
	consumer := cmp.Or(cfg.Consumer, defaultConsumer)
	if consumer == defaultConsumer {
		return nil
	}
	owner, err := engine.Of(m).Registry.ClaimedBy(ctx, consumer)
	if err != nil || owner != cmp.Or(cfg.Name, consumer) { // Run itself rejects an owner with another name
		return err
	}
	retries, _, found, err := NewStates(m).documents().Get(ctx, floors.Retries.Key(owner))
	switch {
	case err != nil:
		return err
	case !found:
		advice.SeveralServices.Warn(m.Logger()).Str("consumer", consumer).Msg("webhooks join an existing subscription: if a service runs it, the two split its events")
	case string(retries) != strconv.Itoa(cmp.Or(cfg.MaxAttempts, defaultMaxAttempts)):
		return &mesh.FieldError{Field: "consumer", Reason: fmt.Sprintf("%[1]s is handled by a service, which would lose events to the webhook. "+
			"To send copies, run `jetmesh webhooks create --subscriber %[1]s`; if the service is gone, run `jetmesh subs rm %[2]s` first", consumer, owner)}
	}
	return nil
}
