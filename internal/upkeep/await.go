package upkeep

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// AwaitTopology applies the topology for a starting server: it tries again while NATS does not answer, as on a
// slow disk, and while streams are missing that its user may not create. It returns an answer that refuses a
// stream, such as for too few servers.
func AwaitTopology(ctx context.Context, m *mesh.Mesh, t mesh.Topology) error {
	for b := retry.Start(100*time.Millisecond, 2*time.Second); ; b.Wait(ctx) {
		err := engine.Of(m).Topology.ApplyTopology(ctx, t)
		waits := bus.Unreachable(err) && !errors.As(err, new(*jetstream.APIError)) || engine.Of(m).Bus.AwaitsStreams(err)
		if !waits || ctx.Err() != nil || m.Conn().IsClosed() {
			return err
		}
		logging.Retry(*m.Logger(), err).Msg("cannot create or check the streams yet, retrying")
	}
}
