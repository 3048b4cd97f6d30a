package bus

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/retry"
)

// A clock tells the server's time: its last reported time, plus the time elapsed since by this
// process's monotonic clock. Times that processes compare with one another, as when a retry is
// due, are told by it; the wall clocks of machines disagree, and jump.
type clock struct {
	mu   sync.Mutex
	said time.Time // by the server; zero: nothing yet
	at   time.Time // when it said so, with this process's monotonic clock
}

func (c *clock) set(said time.Time) {
	if said.IsZero() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.said, c.at = said, time.Now()
}

func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.said.IsZero() {
		return time.Now()
	}
	return c.said.Add(time.Since(c.at))
}

// clockEvery is the time between questions for the server's time.
const clockEvery = 30 * time.Second

// KeepClock follows the server's clock until ctx ends.
func (b *Bus) KeepClock(ctx context.Context) {
	for range retry.Every(ctx, clockEvery) {
		if _, err := b.Events(ctx); err != nil && ctx.Err() == nil {
			b.Log.Debug().Err(err).Msg("cannot read the server's time")
		}
	}
}

// Now is the server's time, as far as the mesh has been told; before that, this process's.
func (b *Bus) Now() time.Time { return b.clock.now() }

// Events opens the events stream, with its state and the server's time of now.
func (b *Bus) Events(ctx context.Context) (jetstream.Stream, error) {
	return b.Open(ctx, b.Names.EventsStream())
}

// Open opens one of the mesh's streams, with its state and the server's time of now.
func (b *Bus) Open(ctx context.Context, stream string) (jetstream.Stream, error) {
	s, err := b.JS.Stream(ctx, stream)
	if err != nil {
		return nil, fmt.Errorf("mesh: open stream %s: %w", stream, err)
	}
	b.clock.set(s.CachedInfo().TimeStamp)
	return s, nil
}
