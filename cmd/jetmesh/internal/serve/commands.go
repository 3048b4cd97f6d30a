package serve

import (
	"context"
	"sync"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/engine"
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
		m.Handle(command.Bridge(command.Commands{Mesh: m}))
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
		ctx, end := context.WithCancel(ctx)
		defer end()
		var sweeping sync.WaitGroup
		sweeping.Go(func() {
			if err := (command.Sweeper{Mesh: m, Logger: log}).Run(ctx); err != nil {
				log.Debug().Err(err).Msg("sweep commands") // the connection is closed; m.Run reports that
			}
		})
		err = engine.Of(m).Run(ctx)
		end()
		sweeping.Wait()
		return err
	})
}
