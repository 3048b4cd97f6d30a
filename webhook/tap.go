package webhook

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/mesh"
)

// TapConfig is an endpoint that listens beside the owners of events. Zero values mean the documented defaults.
type TapConfig struct {
	Name      string   // of the subscription; needed, and never another endpoint's
	Consumers []string // whose events it is sent; default webhook
	Types     []string // of which types: order.created, or order.* for all that begin so; default: all
	Endpoint  Endpoint
	Start     mesh.Start // where it begins when it is new; default: with the oldest event of the stream

	Match   func(*mesh.Event) bool // chooses among the events of Types; default: all
	Ordered bool                   // see [mesh.Subscription]
	Batch   int                    // events in one request at most, up to 100, see [BatchType]; default: each is a request of its own
	// Transform returns the JSON that is sent in place of an event's payload, or nil to send nothing. An error makes a dead letter.
	Transform func(context.Context, *mesh.Event) ([]byte, error)

	Client     ClientConfig // see [Config]
	MaxRetries int          // see [Config]
	Backoff    mesh.Backoff // see [mesh.Subscription]
	Mesh       *mesh.Mesh
	Observe    func(*Attempt)
	Metrics    *Metrics
	Logger     zerolog.Logger
}

// Tap delivers events to one endpoint more, whatever becomes of them elsewhere:
//
//	m.Handle(webhook.Tap(cfg)...)
//
// The headers by which events choose and change their own endpoint do not count here. While the endpoint is disabled or unreachable its
// events wait in the stream, as long as that keeps them; the outbox's Operator.Refill republishes missed events.
func Tap(cfg TapConfig) []mesh.Subscription {
	h, err := cfg.handler(false, nil)
	return cfg.subscriptions(h, err, func(consumer string) mesh.Subscription {
		s := mesh.Tap(cfg.Name, mesh.OnRaw(consumer, mesh.AnyType, func(ctx context.Context, d mesh.Delivery[[]byte]) error {
			if !MatchesType(cfg.Types, d.Type) || cfg.Match != nil && !cfg.Match(&d.Event) {
				return nil
			}
			return h.patiently(ctx, d)
		}))
		s.MaxRetries = cmp.Or(cfg.MaxRetries, defaultMaxRetries)
		return s
	})
}

// handler makes the handler of the one endpoint.
func (cfg *TapConfig) handler(owner bool, shared *Client) (*handler, error) {
	h, err := newHandler(Config{
		Name: cfg.Name, Endpoint: cfg.Endpoint, Client: cfg.Client, Backoff: cfg.Backoff, Mesh: cfg.Mesh, Observe: cfg.Observe, Metrics: cfg.Metrics, Logger: cfg.Logger,
		RefuseOverrides: true, shared: shared,
	})
	if err != nil {
		return nil, err
	}
	if cfg.Endpoint.URL == "" {
		return nil, &mesh.FieldError{Field: "url", Reason: "is missing"}
	}
	if cfg.Batch < 0 || cfg.Batch > mostBatch {
		return nil, &mesh.FieldError{Field: "batch", Reason: "must be 0 to 100"}
	}
	if cfg.Batch > 1 {
		h.batcher = &batcher{size: cfg.Batch, maxRetries: cmp.Or(cfg.MaxRetries, defaultMaxRetries), observe: cfg.Observe}
	}
	h.endpoints[defaultKey].owner, h.transform = owner, cfg.Transform
	return h, nil
}

// subscriptions makes one for each consumer, or one that reports err.
func (cfg *TapConfig) subscriptions(h *handler, err error, of func(consumer string) mesh.Subscription) (list []mesh.Subscription) {
	if len(cfg.Consumers) == 0 {
		cfg.Consumers = []string{defaultConsumer}
	}
	for _, consumer := range cfg.Consumers {
		s := of(consumer)
		if err != nil {
			return append(list, s.Invalid(err))
		}
		s.Backoff, s.Start, s.Ordered = cfg.Backoff, cfg.Start, cfg.Ordered
		s.Concurrency = min(h.endpoints[defaultKey].Concurrency*max(cfg.Batch, 1), 10_000)
		list = append(list, s)
	}
	list[0] = list[0].AtEnd(h.close)
	return list
}

// MatchesType reports whether an event type is among types, in which order.* stands for all that begin so. No types match all.
func MatchesType(types []string, eventType string) bool {
	return len(types) == 0 || slices.ContainsFunc(types, func(t string) bool {
		begin, more := strings.CutSuffix(t, "*")
		return t == eventType || more && strings.HasPrefix(eventType, begin)
	})
}

// patiently delivers an event when the endpoint takes it. Its handlers are the endpoint's alone, so they wait: a message that is given
// back makes room for the next, which would have to wait as well.
func (h *handler) patiently(ctx context.Context, d mesh.Delivery[[]byte]) error {
	r := h.endpoints[defaultKey]
	for {
		err := h.deliver(ctx, d, &r.delivery, r.lane)
		postponed := (*mesh.PostponedError)(nil)
		if !errors.As(err, &postponed) {
			return err
		}
		wait := min(postponed.Delay, time.Minute) // an operator may end a pause
		if deadline, ok := ctx.Deadline(); ok {
			wait = min(wait, time.Until(deadline)-time.Second) // a handler that outlives its time has failed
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
