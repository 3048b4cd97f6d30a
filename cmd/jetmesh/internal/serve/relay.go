package serve

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/engine"
	"jetmesh/internal/roles"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// runRelay runs the relay role, and restarts it if its NATS connection closes.
func runRelay(ctx context.Context, s *settings.Settings, pool *pgxpool.Pool, topology mesh.Topology, cfg outbox.RelayConfig, monitor *Monitor, log zerolog.Logger, started func()) error {
	own := s.ForRole(mesh.RoleRelay, "")
	connect := func() (*nats.Conn, error) { return monitor.connect(ctx, own, roleRelay, log) }
	return engine.KeepConnected(ctx, connect, func(ctx context.Context, nc *nats.Conn) error {
		relay, m, err := NewRelay(ctx, s, pool, nc, topology, cfg, log)
		if err != nil {
			return err
		}
		return roles.Relay(ctx, relay, m, monitor.Monitor, started)
	})
}

// NewRelay creates any missing streams, and returns a relay that is ready to run together with its mesh.
func NewRelay(ctx context.Context, s *settings.Settings, pool *pgxpool.Pool, nc *nats.Conn, topology mesh.Topology, cfg outbox.RelayConfig, log zerolog.Logger) (*outbox.Relay, *mesh.Mesh, error) {
	m, err := mesh.New(nc, mesh.Config{Prefix: s.Prefix, Domain: s.NATS.Domain, Topology: topology, CreateStreams: true, Role: mesh.RoleRelay, Logger: log})
	if err != nil {
		return nil, nil, s.Explain(err)
	}
	if err := upkeep.AwaitTopology(ctx, m, topology); err != nil {
		return nil, nil, s.Explain(err)
	}
	cfg.Schema = outbox.Schema(s.Schema)
	cfg.Logger = log
	relay, err := outbox.NewRelay(pool, m, cfg)
	return relay, m, s.Explain(err)
}
