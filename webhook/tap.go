package webhook

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// TapConfig configures a single endpoint, for [Tap], [Owner] and [NewSender]. Zero values mean the documented defaults.
type TapConfig struct {
	Name      string   // the subscription's name; required, and unique among endpoints
	Consumers []string // the consumers whose events are delivered; default "webhook"
	Types     []string // event types, such as order.created or the prefix order.*; default all
	Endpoint  Endpoint
	Start     mesh.Start // where a new tap starts

	Match func(*mesh.Event) bool // an additional filter, applied after Types; default all
	// Admit is a last filter that can fail. Its error is the handler's.
	Admit func(context.Context, mesh.Delivery[[]byte]) (bool, error)

	// Ordered makes a [Tap] or a [Sender] send an aggregate's events one at a time. An [Owner] does so unless it is Unordered.
	Ordered, Unordered bool

	Batch int // maximum events per request, up to 100, see [BatchType]; default 1
	// Transform returns the JSON to send in place of an event's payload, or nil to skip the event. An error makes the
	// event a dead letter.
	Transform func(context.Context, *mesh.Event) ([]byte, error)

	Client      ClientConfig // see [Config]
	MaxAttempts int          // default 300
	Backoff     mesh.Backoff // see [mesh.Subscription]
	Mesh        *mesh.Mesh
	Observe     func(*Attempt)
	Metrics     *Metrics
	Logger      zerolog.Logger
	Slog        *slog.Logger // receives the log in place of Logger; set only one
}

// Tap delivers copies of events to an additional endpoint, independently of how their owner handles them:
//
//	m.Handle(webhook.Tap(cfg)...)
//
// A tap gets the events of all tenants unless Match excludes them; package endpoints has endpoints for one tenant.
// It ignores the webhook.* headers of events. While the endpoint is disabled or unreachable, its events wait.
func Tap(cfg TapConfig) []mesh.Subscription {
	h, err := cfg.handler(false, nil)
	return cfg.subscriptions(h, err, func(consumer string) mesh.Subscription {
		s := mesh.Tap(cfg.Name, mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
			if !MatchesType(cfg.Types, d.Type) || cfg.Match != nil && !cfg.Match(&d.Event) {
				return nil
			}
			if ok, err := cfg.admits(ctx, d); !ok {
				return err
			}
			return h.deliverWhenReady(ctx, d)
		}))
		s.MaxAttempts = cmp.Or(cfg.MaxAttempts, defaultMaxAttempts)
		s.Unordered = !cfg.Ordered
		return s
	})
}

func (cfg *TapConfig) admits(ctx context.Context, d mesh.Delivery[[]byte]) (bool, error) {
	if cfg.Admit == nil {
		return true, nil
	}
	return cfg.Admit(ctx, d)
}

// handler returns a handler with cfg.Endpoint as its only endpoint.
func (cfg *TapConfig) handler(owner bool, shared *Client) (*handler, error) {
	h, err := newHandler(Config{
		Name: cfg.Name, Endpoint: cfg.Endpoint, Client: cfg.Client, Backoff: cfg.Backoff, Mesh: cfg.Mesh, Observe: cfg.Observe, Metrics: cfg.Metrics, Logger: cfg.Logger,
		Slog: cfg.Slog, RefuseOverrides: true, shared: shared,
	})
	if err != nil {
		return nil, err
	}
	if cfg.Endpoint.URL == "" {
		return nil, &mesh.FieldError{Field: "url", Reason: "is missing"}
	}
	if cfg.Ordered && cfg.Unordered {
		return nil, &mesh.FieldError{Field: "unordered", Reason: "cannot be given with Ordered: leave out one of the two"}
	}
	if cfg.Batch < 0 || cfg.Batch > maxBatchSize {
		return nil, &mesh.FieldError{Field: "batch", Reason: "must be 0 to 100"}
	}
	if cfg.Batch > 1 {
		h.batcher = &batcher{size: cfg.Batch, maxAttempts: cmp.Or(cfg.MaxAttempts, defaultMaxAttempts), observe: cfg.Observe}
	}
	h.endpoints[defaultKey].owner = owner
	h.transform = cfg.Transform
	return h, nil
}

// subscriptions builds one subscription per consumer. If err is not nil, it returns a single invalid subscription that
// reports err.
func (cfg *TapConfig) subscriptions(h *handler, err error, of func(consumer string) mesh.Subscription) (list []mesh.Subscription) {
	if len(cfg.Consumers) == 0 {
		cfg.Consumers = []string{defaultConsumer}
	}
	for _, consumer := range cfg.Consumers {
		s := engine.BuiltIn(of(consumer))
		if err != nil {
			return append(list, s.Invalid(err))
		}
		s.Backoff = cfg.Backoff
		s.Start = cfg.Start
		s.Concurrency = min(h.endpoints[defaultKey].Concurrency*max(cfg.Batch, 1), 10_000)
		list = append(list, s)
	}
	list[0] = engine.AtEnd(list[0], h.close)
	return list
}

// MatchesType reports whether an event type matches one of types. A trailing * matches by prefix, as in order.*. An
// empty list matches every type.
func MatchesType(types []string, eventType string) bool {
	return hookstream.MatchesType(types, eventType)
}

// deliverWhenReady delivers an event, waiting in the handler while the endpoint cannot take it. Waiting blocks no other
// endpoint, because this subscription has only one. A nak would just fetch the next message, which would have to wait
// too.
func (h *handler) deliverWhenReady(ctx context.Context, d mesh.Delivery[[]byte]) error {
	r := h.endpoints[defaultKey]
	for {
		err := h.deliver(ctx, d, &r.delivery, r.lane)
		postponed := (*mesh.PostponedError)(nil)
		if !errors.As(err, &postponed) || errors.Is(err, errWithdrawn) {
			return err
		}
		wait := min(postponed.Delay, time.Minute) // recheck regularly: an operator may end the pause early
		if deadline, ok := ctx.Deadline(); ok {
			wait = min(wait, time.Until(deadline)-time.Second) // return before the handler times out, which would count as a failure
		}
		select {
		case <-ctx.Done():
			return err
		case <-d.Stopping():
			return mesh.Postpone(0, postponed.Err)
		case <-time.After(wait):
		}
		if wait < postponed.Delay {
			return mesh.Postpone(0, postponed.Err)
		}
	}
}
