package binding

import (
	"context"
	"time"

	"jetmesh/internal/engine/marks"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/slowlock"
)

// listLifetime is well below listedAfter, which must cover it.
const listLifetime = time.Second

// Lists lets the keepers of a process share what takes a scan of the bucket.
type Lists struct {
	processes cached[[]roster.Process]
	runs      cached[[]marks.Run]
}

type cached[T any] struct {
	mu     slowlock.Mutex
	value  T
	readAt time.Time
}

func (c *cached[T]) get(ctx context.Context, read func(context.Context) (T, error)) (T, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.readAt) < listLifetime {
		return c.value, nil
	}
	value, err := read(ctx)
	if err == nil {
		c.value = value
		c.readAt = time.Now()
	}
	return value, err
}
