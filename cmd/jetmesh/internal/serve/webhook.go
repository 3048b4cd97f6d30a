package serve

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/mesh"
	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

// Webhooks delivers events to the endpoints in the settings, and to the endpoints that operators create through the
// API.
type Webhooks struct {
	configured *mesh.Mesh     // runs the endpoints in the settings; nil without --webhook-enabled
	config     webhook.Config // the endpoints in the settings
	made       *endpoints.Runner
}

// NewWebhooks builds the webhook senders on nc, which must have the webhook role's permissions.
func NewWebhooks(s *settings.Settings, w *WebhookSettings, nc *nats.Conn, cfg mesh.Config) (*Webhooks, error) {
	config, err := w.config()
	if err != nil {
		return nil, err
	}
	made, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: nc, Mesh: cfg, Client: w.ClientConfig(), Metrics: w.Cfg.Metrics})
	if err != nil {
		return nil, s.Explain(err)
	}
	works := &Webhooks{made: made, config: config}
	if !w.enabled {
		if config.Endpoint.URL != "" || len(config.Endpoints) > 0 {
			cfg.Logger.Warn().Msg("configured webhook endpoints get no events: --webhook-enabled is off")
		}
		return works, nil
	}
	if works.configured, err = mesh.New(nc, cfg); err != nil {
		return nil, s.Explain(err)
	}
	config.Mesh, config.Logger = works.configured, cfg.Logger
	works.configured.Handle(webhook.Subscription(config))
	return works, nil
}

func (w *Webhooks) Meshes() []*mesh.Mesh {
	list := w.made.Meshes()
	if w.configured != nil {
		list = append(list, w.configured)
	}
	return list
}

// checkConsumer waits for NATS, and returns an error if --webhook-consumer belongs to a service. It leaves other
// problems, such as missing streams, to Run.
func (w *Webhooks) checkConsumer(ctx context.Context) error {
	for {
		err := w.config.CheckConsumer(ctx, w.configured)
		if wrong := (*mesh.FieldError)(nil); errors.As(err, &wrong) {
			return settings.NewUsageError(errors.New("--webhook-consumer " + wrong.Reason))
		}
		if !mesh.Unreachable(err) || w.configured.Conn().IsClosed() {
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
	if w.configured == nil {
		return w.made.Run(ctx)
	}
	if err := w.checkConsumer(ctx); err != nil {
		return err
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	ran := make(chan error, 1)
	go func() { defer end(); ran <- w.made.Run(ctx) }()
	err := w.configured.Run(ctx)
	end()
	return errors.Join(err, <-ran)
}

// runWebhook runs the webhook role on its own NATS connection, and restarts the role if that connection closes.
func runWebhook(ctx context.Context, s *settings.Settings, r *serveRoles, topology mesh.Topology, monitor *Monitor, log zerolog.Logger, started func()) error {
	own := s.ForRole(mesh.RoleWebhook, r.webhookURL)
	if _, err := r.webhook.config(); err != nil { // report invalid settings before waiting for NATS
		return err
	}
	connect := func() (*nats.Conn, error) { return own.ConnectNATS(ctx, log) }
	return mesh.KeepConnected(ctx, connect, func(ctx context.Context, nc *nats.Conn) error {
		works, err := NewWebhooks(s, &r.webhook, nc, mesh.Config{Prefix: s.Prefix, Topology: topology, CreateStreams: true, Role: mesh.RoleWebhook, Logger: log})
		if err != nil {
			return err
		}
		defer monitor.AddMeshes(works.Meshes)()
		show := func() (func(), error) { return monitor.addCollectors(r.webhook.Cfg.Metrics) }
		if !r.has[serveRelay] {
			show = func() (func(), error) { return monitor.Watch(works.made.Meshes()[0], r.webhook.Cfg.Metrics) }
		}
		done, err := show()
		if err != nil {
			return err
		}
		defer done()
		started()
		return works.Run(ctx)
	})
}
