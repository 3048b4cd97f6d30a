package webhook

import (
	"cmp"
	"context"

	"jetmesh/mesh"
)

// Owner makes an endpoint the handler of its consumers, so that a service in any language handles events as signed HTTP requests.
// The answer is the event's status: 2xx is handled, 410 and 422 are dead letters, and everything else is retried. MaxRetries
// defaults to 10, as for a Go handler. Types, Match and Start must be empty: an owner gets every event, beginning with the oldest.
func Owner(cfg TapConfig) []mesh.Subscription {
	h, err := cfg.handler(true, nil)
	if err == nil && (len(cfg.Types) > 0 || cfg.Match != nil) {
		err = &mesh.FieldError{Field: "types", Reason: "must be empty: an owner gets every event of its consumer"}
	}
	return cfg.subscriptions(h, err, func(consumer string) mesh.Subscription {
		s := mesh.OnRaw(consumer, mesh.AnyType, func(ctx context.Context, d mesh.Delivery[[]byte]) error { return h.patiently(ctx, d) })
		s.Name, s.MaxRetries = cmp.Or(cfg.Name, consumer), cfg.MaxRetries
		return s
	})
}
