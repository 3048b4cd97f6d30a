package registry

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/subscribers"
)

// metaFair holds a subscription's FairBy.
const metaFair = "mesh.fair_by"

// FairBy returns the header by which a durable's events are served in turn, or "".
func FairBy(cfg jetstream.ConsumerConfig) string { return cfg.Metadata[metaFair] }

// SetFairBy sets or clears FairBy in a durable's configuration.
func SetFairBy(cfg *jetstream.ConsumerConfig, header string) {
	cfg.Metadata = maps.Clone(cfg.Metadata)
	delete(cfg.Metadata, metaFair)
	if header != "" {
		cfg.Metadata[metaFair] = header
	}
}

// ChangeFairBy changes FairBy of an existing durable. Only relays act on it, so the processes need not stop.
func (reg *Registry) ChangeFairBy(ctx context.Context, cfg jetstream.ConsumerConfig, header string) error {
	SetFairBy(&cfg, header)
	if _, err := reg.bus.JS.UpdateConsumer(ctx, reg.bus.Names.EventsStream(), cfg); err != nil {
		return fmt.Errorf("mesh: change FairBy of durable %s: %w", cfg.Durable, err)
	}
	return nil
}

// addFairQueues adds the relays' reports to durables, if one of them is fair. Relays list durables to route events, so
// a bucket without a leader must neither fail nor hold up a listing.
func (reg *Registry) addFairQueues(ctx context.Context, durables []meshtype.Durable) {
	if !slices.ContainsFunc(durables, subscribers.IsFair) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	store := subscribers.In(reg.Checkpoints.Bucket, reg.bus.JS, reg.bus.Names)
	if err := store.AddFairQueues(ctx, durables, reg.bus.Now()); err != nil {
		reg.bus.Log.Debug().Err(err).Msg("cannot read which events wait for their turn")
	}
}
