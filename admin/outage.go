package admin

import (
	"context"
	"time"

	"jetmesh/admin/internal/handler"
	"jetmesh/mesh"
)

// slowNATSWait bounds the optional parts of a response while NATS is known to be slow.
const slowNATSWait = time.Second

// current reports whether the servers answered all questions of the latest look.
func (s *sight) current(servers ...string) bool {
	for _, server := range servers {
		if !s.away[server].IsZero() || !s.slow[server].IsZero() {
			return false
		}
	}
	return true
}

// optionalNATS bounds the NATS requests of an operation that can answer from Postgres alone, and leaves time for Postgres.
func (l *lookout) optionalNATS(ctx context.Context, m *mesh.Mesh) (context.Context, context.CancelFunc) {
	wait := handler.TimeLeft(ctx) * 2 / 3
	switch {
	case !m.Conn().IsConnected():
		wait = 0
	case l != nil && !l.answered(natsServer):
		wait = min(wait, slowNATSWait)
	}
	return context.WithTimeout(ctx, wait)
}

// answered reports whether a server answered the latest look.
func (l *lookout) answered(server string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.seen.current(server)
}
