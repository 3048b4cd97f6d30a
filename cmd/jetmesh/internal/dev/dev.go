package dev

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"jetmesh/admin"
	"jetmesh/cmd/jetmesh/internal/serve"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/roles"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
)

// Bounds of --rate. For higher rates, use `jetmesh bench`.
const minRate, maxRate = 0.01, 1000

// Command returns `jetmesh dev`.
func Command(s *settings.Settings) *cobra.Command {
	d := &dev{}
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a whole mesh on this machine, without configuration, until interrupted",
		Long: `Run a whole mesh on this machine, without configuration, until interrupted: a NATS server, a Postgres, the
relay, and an example service that places orders and books them.

It prints the console's address, and the variables that your program needs. Commands that you type on a terminal use it
if they lack a server, and say so. Scripts do not: when the output is no terminal, it prints their variables too.

Postgres is a private one, made from the binaries that are installed, unless --database-url or JETMESH_DATABASE_URL
names another (DATABASE_URL is ignored). Data is kept for the next start. With --databases, each of your services gets
a database with a relay, and a file with its variables. Interrupt to drain and stop everything that was started;
interrupt again to kill it.

It logs plain text, and only warnings and errors unless you set --log-level. On a terminal, --demo logs its
planned failures only with --log-level.`,
		Args: settings.CheckArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			flags := cmd.Flags()
			switch {
			case d.rate != 0 && !(d.rate >= minRate && d.rate <= maxRate): // the negated form also rejects NaN
				return settings.NewUsageError(fmt.Errorf("%s must be 0, or between %v and %v, not %v", s.Origin("rate"), minRate, maxRate, d.rate))
			case d.natsPort < 0 || d.natsPort > 65535:
				return settings.NewUsageError(fmt.Errorf("%s must be between 1 and 65535, not %d", s.Origin("nats-port"), d.natsPort))
			case d.postgresPort < 0 || d.postgresPort > 65535:
				return settings.NewUsageError(fmt.Errorf("%s must be between 1 and 65535, not %d", s.Origin("postgres-port"), d.postgresPort))
			case flags.Changed("nats-url"):
				return settings.NewUsageError(errors.New("--nats-url is not for dev, which runs its own NATS server: use jetmesh serve with an existing one"))
			}
			if err := d.checkDatabases(); err != nil {
				return settings.NewUsageError(fmt.Errorf("%s: %w", s.Origin("databases"), err))
			}
			if d.demo {
				if s.Schema != string(outbox.DefaultSchema) {
					return settings.NewUsageError(fmt.Errorf("%s: the demo uses the schema %s", s.Origin("schema"), outbox.DefaultSchema))
				}
				if s.Origins["rate"] == "" {
					d.rate = 1
				}
				d.webhookSettings.Config.Client.AllowedHosts = append(d.webhookSettings.Config.Client.AllowedHosts, "127.0.0.1") // the demo's webhook receivers run locally
			}
			d.Settings = *s
			if s.Origins["database-url"] == settings.FallbackVariables["database-url"] {
				// Ignore DATABASE_URL: on a developer's machine it may point to an unrelated database.
				d.DatabaseURL = ""
			}
			if d.DatabaseURL != "" && flags.Changed("postgres-port") {
				return settings.NewUsageError(fmt.Errorf("--postgres-port is for the Postgres that dev starts, but %s names another: leave one of them out", s.Origin("database-url")))
			}
			d.screen = newScreen(cmd.OutOrStdout())
			d.log = d.screen.logger(s, cmd.ErrOrStderr())
			d.exampleLog = d.log
			if d.demo && d.screen.terminal && s.Origins["log-level"] == "" {
				d.exampleLog = zerolog.Nop() // the demo tells of its planned failures, whose logs would bury the greeting
			}
			settings.LogVersion(d.log)
			defer settings.StartTracing(cmd.Context(), d.log)()
			d.adminAddressGiven = s.Origins["admin-listen"] != "" // another program may hold the default port
			return d.run(cmd.Context())
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&d.dataDir, "data", "", "folder for all state (default $XDG_STATE_HOME/jetmesh or ~/.local/state/jetmesh; for root /var/lib/jetmesh)")
	flags.StringSliceVar(&d.databases, "databases", nil, "databases to create, migrate, relay and show, one for each of your services, such as ordering,payments")
	flags.BoolVar(&d.demo, "demo", false, "run a shop and a community platform instead, with customers, partners and an operator: shows every state within two minutes")
	flags.Float64Var(&d.rate, "rate", 5, "orders per second that the example service places; 0 for none. With --demo: customer actions per second, 1 by default")
	flags.Uint64Var(&d.seed, "seed", 1, "random seed for the customers of --demo")
	flags.StringVar(&d.metricsAddress, "listen", "", "address of GET /metrics, /livez and /readyz (default: only the admin API's address)")
	d.AdminSettings.Register(flags)
	d.webhookSettings.Register(flags)
	flags.IntVar(&d.postgresPort, "postgres-port", 0, "Postgres port on 127.0.0.1 (default: the last one used, or a free one)")
	flags.IntVar(&d.natsPort, "nats-port", 0, "NATS port on 127.0.0.1 (default: 4222, from nats.conf)")
	return cmd
}

// dev holds the settings and running components of `jetmesh dev`.
type dev struct {
	settings.Settings // its URLs point to the servers that dev started
	dataDir           string
	demo              bool
	databases         []string
	rate              float64
	seed              uint64
	natsPort          int
	metricsAddress    string // the value of --listen
	screen            *screen
	log               zerolog.Logger
	exampleLog        zerolog.Logger // for the example's handlers, sagas and webhooks

	postgresPort int
	postgres     *postgres.Server // nil if the user gave a database URL
	pool         *pgxpool.Pool
	names        mesh.Names
	relay        *outbox.Relay
	relayMesh    *mesh.Mesh
	sagaRelay    *saga.Relay
	bridgeMesh   *mesh.Mesh // runs the built-in command bridge
	commands     roles.Role // on bridgeMesh
	exampleMesh  *mesh.Mesh // runs the example's handlers
	example      example
	branches     []*branch // the further outboxes
	monitor      *serve.Monitor

	adminAddressGiven bool // --admin-listen was set, so failing to bind it is an error

	webhookSettings serve.WebhookSettings
	webhooks        *serve.Webhooks

	serve.AdminSettings
	adminListener net.Listener // nil if the admin API is off
	admin         *admin.Admin
	adminMesh     *mesh.Mesh

	natsServer                                     string            // the NATS URL, without credentials
	passwords                                      map[string]string // NATS passwords, keyed by their variable in nats.conf
	relayConn, handlerConn, webhookConn, adminConn *nats.Conn

	stops []func() error // cleanup functions, in start order
}

// run starts all components, runs them until ctx ends or one fails, and stops them in reverse order.
func (d *dev) run(ctx context.Context) error {
	err := d.start(ctx)
	if err == nil {
		err = d.monitor.ServeDuring(ctx, d.runComponents)
	}
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		err = nil // interrupted during startup
	}
	for _, stop := range slices.Backward(d.stops) {
		err = errors.Join(err, stop())
	}
	return err
}

func (d *dev) onStop(stop func() error) { d.stops = append(d.stops, stop) }
