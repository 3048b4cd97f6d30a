package handler

import (
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/audit"
	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/jobs"
	"jetmesh/admin/internal/peers"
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

// Deps holds the dependencies that all handlers share.
type Deps struct {
	DB            *pgxpool.Pool
	Schema        outbox.Schema
	Outbox        *bucket.OwnOutbox
	Mesh          *mesh.Mesh
	Operator      operator.Operator
	Sagas         saga.Operator
	Failures      *view.View
	Commands      command.Commands
	CommandView   *command.View
	CommandKeeper *command.Keeper // may be nil
	Jobs          *jobs.Runner
	Notifier      *notify.Notifier
	Audit         *audit.Log
	Tokens        *access.Tokens
	Backup        *backup.Backup // copies tokens, rules and webhook endpoints to Postgres; may be nil
	Now           func() time.Time

	Endpoints      endpoints.Registry
	EndpointStates webhook.States
	WebhookClient  func() webhook.ClientConfig // limits the addresses that an endpoint may have

	Console ConsoleSettings
	Bucket  bucket.Bucket
	Peers   *peers.Peers
	// LoginProviderError returns why the OpenID Connect provider is unavailable. It is nil without a provider.
	LoginProviderError func() error
}

// ConsoleSettings are the server's settings that the console needs.
type ConsoleSettings struct {
	LogoutURL                 string
	URL, TraceURL, RunbookURL string
	HiddenFields              []string
	Environment               string
}
