package topology

import (
	"context"
	"errors"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/kv"
	"jetmesh/mesh"
)

// CreateCheckpoints creates only the bucket of checkpoints, if it is missing. No subscriber starts without the other
// streams, so the caller can fill the bucket first. It refuses whatever [Manager.ApplyTopology] would refuse.
func (m *Manager) CreateCheckpoints(ctx context.Context, t mesh.Topology) error {
	name := kv.Stream(m.bus.Names.FloorsBucket())
	asked, full := requiredStreams(t, m.bus.Names), requiredStreams(withDefaults(t), m.bus.Names)
	i := slices.IndexFunc(asked, func(cfg jetstream.StreamConfig) bool { return cfg.Name == name })
	return m.bus.AwaitCluster(ctx, func() error {
		if err := m.checkTopology(ctx, t); err != nil {
			return err
		}
		if _, err := m.bus.JS.Stream(ctx, name); !errors.Is(err, jetstream.ErrStreamNotFound) {
			return err
		}
		if err := confirmed(ctx, m.checkNotElsewhere); err != nil {
			return err
		}
		if err := confirmed(ctx, func(ctx context.Context) error { return m.checkRoom(ctx, t) }); err != nil {
			return err
		}
		_, err := m.applyStream(ctx, t, m.bus.RoleOr(mesh.RoleAdmin), asked[i], full[i], map[string]bool{}, func() bool { return true })
		return err
	})
}
