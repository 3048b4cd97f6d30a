package snapshot

import (
	"context"
	"time"

	"jetmesh/admin/internal/handler"
	"jetmesh/mesh"
)

// slowNATSWait bounds the optional parts of a response while NATS is known to be slow.
const slowNATSWait = time.Second

// Current reports whether the servers answered all questions of the latest look.
func (s *Sight) Current(servers ...string) bool {
	for _, server := range servers {
		if !s.Away[server].IsZero() || !s.slow[server].IsZero() {
			return false
		}
	}
	return true
}

// OptionalNATS bounds the NATS requests of an operation that can answer from Postgres alone, and leaves time for Postgres.
func (l *Lookout) OptionalNATS(ctx context.Context, m *mesh.Mesh) (context.Context, context.CancelFunc) {
	wait := handler.TimeLeft(ctx) * 2 / 3
	switch {
	case !m.Conn().IsConnected():
		wait = 0
	case l != nil && !l.answered(NATSServer):
		wait = min(wait, slowNATSWait)
	}
	return context.WithTimeout(ctx, wait)
}

// answered reports whether a server answered the latest look.
func (l *Lookout) answered(server string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.seen.Current(server)
}
