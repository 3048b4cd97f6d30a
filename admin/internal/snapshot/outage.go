package snapshot

import (
	"context"
	"time"

	"jetmesh/admin/internal/handler"
	"jetmesh/mesh"
)

// slowNATSTimeout limits the wait for the optional parts of a response while NATS is known to be slow.
const slowNATSTimeout = time.Second

// IsCurrent reports whether the given servers answered all queries of this snapshot's refresh.
func (s *Snapshot) IsCurrent(servers ...string) bool {
	for _, server := range servers {
		if !s.Unreachable[server].IsZero() || !s.slow[server].IsZero() {
			return false
		}
	}
	return true
}

// OptionalNATS returns a context for the NATS requests of an operation that can also respond from Postgres alone. The
// context ends early enough to leave time for Postgres. The cache may be nil.
func (c *Cache) OptionalNATS(ctx context.Context, m *mesh.Mesh) (context.Context, context.CancelFunc) {
	wait := handler.TimeLeft(ctx) * 2 / 3
	switch {
	case !m.Conn().IsConnected():
		wait = 0
	case c != nil && !c.answered(NATSServer):
		wait = min(wait, slowNATSTimeout)
	}
	return context.WithTimeout(ctx, wait)
}

// answered reports whether a server answered all queries of the latest refresh.
func (c *Cache) answered(server string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.latest.IsCurrent(server)
}
