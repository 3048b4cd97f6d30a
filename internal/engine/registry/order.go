package registry

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/webhooks/hookstream"
)

// The keys of a durable's metadata that hold its order. Each is "true" or absent.
const (
	metaOrdered  = "mesh.ordered"
	metaOrderSet = "mesh.order_set"
	// metaHeldBefore is on the durables of release 0.8 whose exhausted events held their aggregates.
	metaHeldBefore = "mesh.hold"
)

// An Order says whether relays keep a subscription's events in order.
type Order struct {
	Ordered bool
	Set     bool // by an operator, so that the code does not decide
}

// OrderOf returns the order of a durable.
func OrderOf(cfg jetstream.ConsumerConfig) Order {
	return Order{Ordered: cfg.Metadata[metaOrdered] == "true", Set: cfg.Metadata[metaOrderSet] == "true"}
}

// SetOrder writes an order into a durable's configuration.
func SetOrder(cfg *jetstream.ConsumerConfig, o Order) {
	cfg.Metadata = maps.Clone(cfg.Metadata)
	for key, on := range map[string]bool{metaOrdered: o.Ordered, metaOrderSet: o.Set, metaHeldBefore: o.Ordered && cfg.Metadata[metaHeldBefore] == "true"} {
		delete(cfg.Metadata, key)
		if on {
			cfg.Metadata[key] = "true"
		}
	}
}

// ChangeOrder updates a durable to cfg with another order. Its processes need not stop: they treat each message as its
// relay has marked it.
func (reg *Registry) ChangeOrder(ctx context.Context, cfg jetstream.ConsumerConfig, o Order) (jetstream.Consumer, error) {
	SetOrder(&cfg, o)
	c, err := reg.bus.JS.UpdateConsumer(ctx, reg.bus.Names.EventsStream(), cfg)
	if err != nil {
		return nil, fmt.Errorf("mesh: change durable %s: %w", cfg.Durable, err)
	}
	_, err = kv.Change(ctx, reg.Checkpoints.Bucket, cfg.Durable, func(f *meshtype.Checkpoint, found bool) bool {
		f.Ordered = o.Ordered
		f.OrderSet = o.Set
		return found
	})
	return c, err
}

// Unordered lists the subscriptions that become ordered if their code says nothing. That includes the taps of an old release.
func (reg *Registry) Unordered(ctx context.Context) (names []string, err error) {
	infos, _, err := reg.bus.JS.Durables(ctx, reg.bus.Names.EventsStream())
	if err != nil && !errors.Is(err, jetstream.ErrStreamNotFound) {
		return nil, err
	}
	for _, info := range infos {
		d, isOwner := DurableOf(info)
		tap, isTap := strings.CutPrefix(info.Name, taps.FormerDurable(""))
		switch {
		case OrderOf(info.Config) != Order{}:
		case isOwner:
			names = append(names, d.Subscription)
		case isTap && !hookstream.IsWebhooks(tap):
			names = append(names, tap)
		}
	}
	slices.Sort(names)
	return names, nil
}
