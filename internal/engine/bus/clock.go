package bus

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/retry"
)

// A clock estimates the server's time: its last reported time plus the monotonic time elapsed since. Timestamps that
// processes share, such as when a retry is due, use it because machines' wall clocks differ and can jump.
type clock struct {
	mu         sync.Mutex
	serverTime time.Time // last time that the server reported; zero before the first report
	syncedAt   time.Time // local monotonic time of that report
}

func (c *clock) set(serverTime time.Time) {
	if serverTime.IsZero() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.serverTime = serverTime
	c.syncedAt = time.Now()
}

func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.serverTime.IsZero() {
		return time.Now()
	}
	return c.serverTime.Add(time.Since(c.syncedAt))
}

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

// Now estimates the server's time. Until the server has reported its time, Now returns the local time.
func (b *Bus) Now() time.Time { return b.clock.now() }

// Events is [Bus.Open] for the events stream.
func (b *Bus) Events(ctx context.Context) (jetstream.Stream, error) {
	return b.Open(ctx, b.Names.EventsStream())
}

// Open looks up one of the mesh's streams and syncs the clock to the reply's timestamp.
func (b *Bus) Open(ctx context.Context, stream string) (jetstream.Stream, error) {
	s, err := b.JS.Stream(ctx, stream)
	if err != nil {
		return nil, fmt.Errorf("mesh: open stream %s: %w", stream, err)
	}
	b.clock.set(s.CachedInfo().TimeStamp)
	return s, nil
}
