package bus

import (
	"context"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/retry"
)

// clockSyncInterval is how often the server's time is read.
const clockSyncInterval = 30 * time.Second

// KeepClock follows the server's clock until ctx ends.
func (b *Bus) KeepClock(ctx context.Context) {
	for range retry.Every(ctx, clockSyncInterval) {
		if _, err := b.Events(ctx); err != nil && ctx.Err() == nil {
			b.Log.Debug().Err(err).Msg("cannot read the server's time")
		}
	}
}

// Now is [mesh.Mesh.Now].
func (b *Bus) Now() time.Time { return b.mesh.Now() }

// Events is [mesh.Mesh.Events].
func (b *Bus) Events(ctx context.Context) (jetstream.Stream, error) { return b.mesh.Events(ctx) }

// Open is [mesh.Mesh.Open].
func (b *Bus) Open(ctx context.Context, stream string) (jetstream.Stream, error) {
	return b.mesh.Open(ctx, stream)
}
