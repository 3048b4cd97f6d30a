package serve

import (
	"fmt"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/diagnose/health"
	"jetmesh/outbox"
)

// Monitor serves GET /metrics, /livez and /readyz on the address of --listen, without authentication.
type Monitor struct{ *health.Monitor }

// NewMonitor returns a monitor for the outbox in schema. It does not listen until Listen is called.
func NewMonitor(pool *pgxpool.Pool, schema string, log zerolog.Logger) *Monitor {
	return &Monitor{health.NewMonitor(pool, outbox.Schema(schema), log)}
}

// Listen binds the address. For "" or "none" it does nothing.
func (m *Monitor) Listen(address string) error {
	if err := m.Monitor.Listen(address); err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	return nil
}
