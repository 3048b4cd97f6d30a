package admin

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin/internal/audit"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/jobs"
	"jetmesh/admin/notify"
	"jetmesh/internal/engine/view"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
	"jetmesh/saga/command"
	"jetmesh/webhook"
)

// A Service holds the dependencies of the API's operations. [New] fills it in. Change its fields before the first call
// of [Admin.Run] or [Admin.Serve]: after that, the HTTP API sees changes only to Now and WebhookClient.
type Service struct {
	DB          *pgxpool.Pool
	Schema      outbox.Schema
	Mesh        *mesh.Mesh
	Operator    operator.Operator
	Sagas       saga.Operator
	Failures    *view.View
	Commands    command.Commands
	CommandView *command.View
	Jobs        *Jobs
	Notifier    *notify.Notifier
	Audit       *Audit
	Tokens      *Tokens
	Backup      *backup.Backup // copies tokens, rules and webhook endpoints to Postgres; may be nil
	Now         func() time.Time

	Endpoints      endpoints.Registry
	EndpointStates webhook.States
	WebhookClient  webhook.ClientConfig // limits the addresses that endpoints may have and that pings may reach
}

func newService(cfg Config, notifier *notify.Notifier, copies *backup.Backup) *Service {
	s := &Service{
		DB: cfg.DB, Schema: cfg.Schema, Mesh: cfg.Mesh,
		Operator: operator.Operator{DB: cfg.DB, Mesh: cfg.Mesh, Schema: operator.Schema(cfg.Schema)}, Sagas: saga.Operator{DB: cfg.DB, Schema: cfg.Schema},
		Failures: cfg.Notify.Failures, Commands: command.Commands{Mesh: cfg.Mesh, Retention: cfg.CommandRetention}, CommandView: cfg.Notify.Commands,
		Audit: NewAudit(cfg.Mesh), Tokens: NewTokens(cfg.Mesh, cfg.Logger), Now: time.Now, Notifier: notifier, Backup: copies,
		Endpoints: endpoints.NewRegistry(cfg.Mesh), EndpointStates: webhook.NewStates(cfg.Mesh), WebhookClient: cfg.Webhooks,
	}
	s.Tokens.Backup = copies
	s.Audit.log.Copy = audit.NewCopy(cfg.Mesh, cfg.DB, cfg.Schema, cfg.Logger)
	s.Jobs = &Jobs{jobs.NewRunner(cfg.Mesh, s.Operator, s.Commands, s.Tokens.store, cfg.Logger)}
	return s
}

// Jobs runs bulk actions. A job's targets are stored when the job is created, and [Jobs.Run] processes them. A job
// belongs to the outbox of the process that created it, unless its kind needs no database. Any number of processes may
// run an outbox's jobs: one process holds each job, and another takes over when its lease expires. Targets that a
// killed process had finished are not processed again.
type Jobs struct{ runner *jobs.Runner }

// Run processes jobs until ctx ends. It then finishes the current step and releases its jobs. It keeps running through
// outages of Postgres and NATS.
func (j *Jobs) Run(ctx context.Context) error { return j.runner.Run(ctx) }

// deps converts the Service for the handlers. Now and WebhookClient are read on each use, so that a program can change
// them at any time.
func (s *Service) deps() *handler.Deps {
	d := &handler.Deps{
		DB: s.DB, Schema: s.Schema, Mesh: s.Mesh, Operator: s.Operator, Sagas: s.Sagas, Failures: s.Failures,
		Commands: s.Commands, CommandView: s.CommandView, Notifier: s.Notifier, Backup: s.Backup,
		Endpoints: s.Endpoints, EndpointStates: s.EndpointStates,
		Now:           func() time.Time { return s.Now() },
		WebhookClient: func() webhook.ClientConfig { return s.WebhookClient },
	}
	if s.Jobs != nil && s.Jobs.runner != nil {
		d.Jobs = s.Jobs.runner
		d.Outbox = s.Jobs.runner.Outbox
	}
	if s.Audit != nil {
		d.Audit = s.Audit.log
	}
	if s.Tokens != nil {
		d.Tokens = s.Tokens.store
	}
	return d
}
