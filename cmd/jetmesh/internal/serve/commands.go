package serve

import (
	"context"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/engine"
	"jetmesh/internal/roles"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// runCommands runs the commands role on its own NATS connection, and restarts the role if that connection closes.
func runCommands(ctx context.Context, s *settings.Settings, r *roleSet, topology mesh.Topology, monitor *Monitor, log zerolog.Logger, started func()) error {
	own := s.ForRole(mesh.RoleHandler, r.commandsURL)
	connect := func() (*nats.Conn, error) { return monitor.connect(ctx, own, roleCommands, log) }
	return engine.KeepConnected(ctx, connect, func(ctx context.Context, nc *nats.Conn) error {
		m, err := mesh.New(nc, mesh.Config{Prefix: s.Prefix, Domain: s.NATS.Domain, Topology: topology, CreateStreams: true, Role: mesh.RoleHandler, Logger: log})
		if err != nil {
			return s.Explain(err)
		}
		run := roles.Commands(m, log)
		defer monitor.AddRole(roleCommands, nc, command.BridgeConsumer)()
		defer monitor.AddMeshes(func() []*mesh.Mesh { return []*mesh.Mesh{m} })()
		if !r.enabled[roleRelay] {
			done, err := monitor.Watch(m)
			if err != nil {
				return err
			}
			defer done()
		}
		started()
		return run(ctx)
	})
}
