package serve

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/bus"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/roles"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// Webhooks delivers events to the endpoints in the settings, and to the endpoints that operators create through the
// API.
type Webhooks struct {
	configuredMesh *mesh.Mesh     // runs the endpoints in the settings; nil without --webhook-enabled
	config         webhook.Config // the endpoints in the settings
	runner         *endpoints.Runner
}

// NewWebhooks builds the webhook senders on nc, which must have the webhook role's permissions.
func NewWebhooks(s *settings.Settings, w *WebhookSettings, nc *nats.Conn, cfg mesh.Config) (*Webhooks, error) {
	config, err := w.load(cfg.Logger)
	if err != nil {
		return nil, err
	}
	runner, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: nc, Mesh: cfg, Client: w.ClientConfig(), Metrics: w.Config.Metrics})
	if err != nil {
		return nil, s.Explain(err)
	}
	senders := &Webhooks{runner: runner, config: config}
	if !w.enabled {
		if config.Endpoint.URL != "" || len(config.Endpoints) > 0 {
			advice.WebhooksOff.Warn(&cfg.Logger).Msg("configured webhook endpoints get no events: --webhook-enabled is off")
		}
		return senders, nil
	}
	if senders.configuredMesh, err = mesh.New(nc, cfg); err != nil {
		return nil, s.Explain(err)
	}
	config.Mesh = senders.configuredMesh
	config.Logger = cfg.Logger
	senders.configuredMesh.Handle(webhook.Subscription(config))
	return senders, nil
}

// Meshes returns the meshes that currently deliver webhooks.
func (w *Webhooks) Meshes() []*mesh.Mesh {
	list := w.runner.Meshes()
	if w.configuredMesh != nil {
		list = append(list, w.configuredMesh)
	}
	return list
}

// checkConsumer waits for NATS, and returns an error if --webhook-consumer belongs to a service. It leaves other
// problems, such as missing streams, to Run.
func (w *Webhooks) checkConsumer(ctx context.Context) error {
	for {
		err := w.config.CheckConsumer(ctx, w.configuredMesh)
		if fieldErr := (*mesh.FieldError)(nil); errors.As(err, &fieldErr) {
			return settings.NewUsageError(errors.New("--webhook-consumer " + fieldErr.Reason))
		}
		if !bus.Unreachable(err) || w.configuredMesh.Conn().IsClosed() {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Second):
		}
	}
}

// Run delivers webhooks until ctx ends or either sender fails.
func (w *Webhooks) Run(ctx context.Context) error {
	if w.configuredMesh == nil {
		return w.runner.Run(ctx)
	}
	if err := w.checkConsumer(ctx); err != nil {
		return err
	}
	return roles.Together(ctx, w.runner.Run, engine.Of(w.configuredMesh).Run)
}

// runWebhook runs the webhook role on its own NATS connection, and restarts the role if that connection closes.
func runWebhook(ctx context.Context, s *settings.Settings, r *roleSet, topology mesh.Topology, monitor *Monitor, log zerolog.Logger, started func()) error {
	own := s.ForRole(mesh.RoleWebhook, r.webhookURL)
	if _, err := r.webhook.load(zerolog.Nop()); err != nil { // report invalid settings before waiting for NATS
		return err
	}
	connect := func() (*nats.Conn, error) { return monitor.connect(ctx, own, roleWebhook, log) }
	return engine.KeepConnected(ctx, connect, func(ctx context.Context, nc *nats.Conn) error {
		senders, err := NewWebhooks(s, &r.webhook, nc, mesh.Config{Prefix: s.Prefix, Domain: s.NATS.Domain, Topology: topology, CreateStreams: true, Role: mesh.RoleWebhook, Logger: log})
		if err != nil {
			return err
		}
		defer monitor.AddRole(roleWebhook, nc)()
		defer monitor.AddMeshes(senders.Meshes)()
		export := func() (func(), error) { return monitor.AddCollectors(r.webhook.Config.Metrics) }
		if !r.enabled[roleRelay] {
			export = func() (func(), error) { return monitor.Watch(senders.runner.Meshes()[0], r.webhook.Config.Metrics) }
		}
		done, err := export()
		if err != nil {
			return err
		}
		defer done()
		started()
		return senders.Run(ctx)
	})
}
