package snapshot

import (
	"context"
	"time"

	"jetmesh/admin/internal/handler"
	"jetmesh/mesh"
)

// slowNATSTimeout bounds the optional parts of a response while NATS is known to be slow.
const slowNATSTimeout = time.Second

// IsCurrent reports whether the servers answered all questions of the latest look.
func (s *Snapshot) IsCurrent(servers ...string) bool {
	for _, server := range servers {
		if !s.Unreachable[server].IsZero() || !s.slow[server].IsZero() {
			return false
		}
	}
	return true
}

// OptionalNATS bounds the NATS requests of an operation that can answer from Postgres alone, and leaves time for Postgres.
func (l *Cache) OptionalNATS(ctx context.Context, m *mesh.Mesh) (context.Context, context.CancelFunc) {
	wait := handler.TimeLeft(ctx) * 2 / 3
	switch {
	case !m.Conn().IsConnected():
		wait = 0
	case l != nil && !l.answered(NATSServer):
		wait = min(wait, slowNATSTimeout)
	}
	return context.WithTimeout(ctx, wait)
}

// answered reports whether a server answered the latest look.
func (l *Cache) answered(server string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.latest.IsCurrent(server)
}
