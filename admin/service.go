package admin

import (
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin/backup"
	"jetmesh/admin/notify"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
	"jetmesh/saga/command"
	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

// A Service holds the operations' dependencies.
type Service struct {
	DB          *pgxpool.Pool
	Schema      outbox.Schema
	Mesh        *mesh.Mesh
	Operator    outbox.Operator
	Sagas       saga.Operator
	Failures    *mesh.View
	Commands    command.Commands
	CommandView *command.View
	Jobs        *Jobs
	Notifier    *notify.Notifier
	Audit       *Audit
	Tokens      *Tokens
	Backup      *backup.Backup // of tokens, rules and webhook endpoints; may be nil
	Now         func() time.Time

	Endpoints      endpoints.Registry
	EndpointStates webhook.States
	WebhookClient  webhook.ClientConfig // for tests of endpoints
}

// service has a method for each operation of openapi.yaml. They return plain errors, which problemOf turns into answers; the caller
// is [actorOf] their context, and that context ends with the request's time. They are safe for concurrent use.
type service struct {
	*Service

	// The following fields are unset when an operation is called without HTTP.
	console consoleSettings
	bucket  bucket
	lookout *lookout
	rates   *rates
	checkup *checkup
}

// consoleSettings are the server's settings that the console needs.
type consoleSettings struct {
	URL, TraceURL, RunbookURL string
	HiddenFields              []string
	Environment               string
}
