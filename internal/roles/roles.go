package roles

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/diagnose/health"
	"jetmesh/internal/engine"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// A Role runs until ctx ends or it fails.
type Role = func(ctx context.Context) error

// Together runs roles until all have returned. The first error stops the others. The result also has their errors, unless
// they only report that stop.
func Together(ctx context.Context, roles ...Role) error {
	running, ctx := errgroup.WithContext(ctx)
	errs := make([]error, len(roles))
	for i, run := range roles {
		running.Go(func() error {
			errs[i] = run(ctx)
			return errs[i]
		})
	}
	first := running.Wait()
	later := slices.DeleteFunc(errs, func(err error) bool {
		return err == nil || errors.Is(err, first) || errors.Is(err, context.Canceled)
	})
	if len(later) == 0 {
		return first
	}
	return errors.Join(first, errors.Join(later...))
}

// Relay runs a relay, and lets the monitor watch it and its mesh meanwhile. It calls started just before.
func Relay(ctx context.Context, relay *outbox.Relay, m *mesh.Mesh, monitor *health.Monitor, started func()) error {
	done, err := monitor.Watch(m, relay.Collector())
	if err != nil {
		return err
	}
	defer done()
	monitor.Relay.Store(relay)
	started()
	return relay.Run(ctx)
}

// Commands gives a mesh the bridge of compensation commands. The result runs the mesh's handlers and the sweep of commands.
func Commands(m *mesh.Mesh, log zerolog.Logger) Role {
	m.Handle(command.Bridge(command.Commands{Mesh: m}))
	return func(ctx context.Context) error {
		return Together(ctx, engine.Of(m).Run, command.Sweeper{Mesh: m, Logger: log}.Run)
	}
}

// OrphanAfter is how long the role saga leaves a due saga to its service. It is longer than the default of a service's own
// relay, because the service's next deployment may add the missing action.
const OrphanAfter = time.Hour

// An AdminServer is an *admin.Admin, which package service must not import.
type AdminServer interface {
	Run(context.Context) error
	Serve(context.Context, net.Listener) error
}

// Admin runs an admin server until ctx ends or it fails. Without a listener it answers only other admin servers.
func Admin(ctx context.Context, a AdminServer, l net.Listener) error {
	if l == nil {
		return a.Run(ctx)
	}
	return Together(ctx, a.Run, func(ctx context.Context) error { return a.Serve(ctx, l) })
}
