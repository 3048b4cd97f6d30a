package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/ownpool"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Command returns `jetmesh serve`.
func Command(s *settings.Settings) *cobra.Command {
	var topology mesh.Topology
	var cfg outbox.RelayConfig
	var profileFile string
	var listen string
	var adoptCopy bool
	var roles roleSet
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run the relay and the other server roles until interrupted",
		Long: `Run the relay and the other server roles until interrupted.

The role relay sends events to NATS and stores their outcomes. The role commands submits the compensation commands that services
wrote in their transactions, and wakes executors that missed a wake-up; services execute the commands. It connects as the
handler user of nats.conf: set --commands-nats-url if --nats-url has the relay user.

The role saga marks sagas dead that no service's saga.Relay finishes: only a service has the code to undo
its sagas. The role needs only Postgres.

The role webhook delivers events by HTTP: to the endpoints in the --webhook settings, and to those that
operators create (jetmesh webhooks). It connects as the webhook user of nats.conf: set --webhook-nats-url.

The role admin serves the admin API, as the admin user of nats.conf: set --admin-nats-url if --nats-url has
another user. Clients need a token: jetmesh token create.

Missing streams and buckets are created, even after a server's disk is lost, if the NATS user may
create them. The relay user of nats.conf may not: run jetmesh setup first, which also migrates the
schema. Several processes may serve the same outbox: one relay is active, the others stand by.

Spans are exported if OTEL_EXPORTER_OTLP_ENDPOINT is set.`,
		Args: settings.CheckArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			ctx := cmd.Context()
			defer runtime.KeepAlive(ballast())
			log := s.Logger(cmd.ErrOrStderr())
			settings.LogVersion(log)
			defer settings.StartTracing(ctx, log)()
			stopProfile, err := startProfile(profileFile)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, stopProfile()) }()
			if err := roles.complete(s); err != nil {
				return err
			}
			cfg.Gather = cmp.Or(cfg.Gather, -1) // in a RelayConfig, 0 means the default
			openPool := s.Pool
			if roles.enabled[roleAdmin] { // operators need the admin API during an outage
				openPool = func(ctx context.Context, minSize int32) (*pgxpool.Pool, error) { return s.LazyPool(ctx, minSize, log) }
			}
			pool, err := openPool(ctx, 8)
			if err != nil {
				return err
			}
			defer pool.Close()
			defer ownpool.Declare(pool)()
			if err := checkDatabaseCopy(ctx, s, pool, &roles, adoptCopy, log); err != nil {
				return err
			}
			ready := sync.OnceFunc(func() { fmt.Fprintln(cmd.OutOrStdout(), "jetmesh serve: ready") })
			monitor := NewMonitor(pool, s.Schema, log)
			monitor.Checker.Roles = slices.Collect(maps.Keys(roles.enabled))
			if !roles.needNATS() {
				monitor.Checker.Conn = nil
			}
			if err := monitor.Listen(listen); err != nil {
				return err
			}
			if url := monitor.URL(); url != "" {
				fmt.Fprintln(cmd.OutOrStdout(), "jetmesh serve: metrics at", url)
			}
			return monitor.ServeDuring(ctx, func(ctx context.Context) error {
				return roles.serve(ctx, ready, map[string]roleFunc{
					roleRelay: func(ctx context.Context, started func()) error {
						return runRelay(ctx, s, pool, topology, cfg, monitor, log, started)
					},
					roleCommands: func(ctx context.Context, started func()) error {
						return runCommands(ctx, s, &roles, topology, monitor, log, started)
					},
					roleSaga: func(ctx context.Context, started func()) error {
						return runSaga(ctx, s, roles.saga, pool, monitor, log, started)
					},
					roleWebhook: func(ctx context.Context, started func()) error {
						return runWebhook(ctx, s, &roles, topology, monitor, log, started)
					},
					roleAdmin: func(ctx context.Context, started func()) error {
						printAddress := func() { fmt.Fprintln(cmd.OutOrStdout(), "jetmesh serve: admin API at http://"+roles.admin.Listen) }
						return runAdmin(ctx, s, &roles, pool, topology, monitor, log, printAddress, started)
					},
				})
			})
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&listen, "listen", "", "address of GET /metrics, /livez and /readyz, such as 127.0.0.1:9464; they need no authentication (default: none)")
	roles.register(flags)
	s.NATS.RegisterRoleKeys(flags, map[string]mesh.Role{roleCommands: mesh.RoleHandler, roleWebhook: mesh.RoleWebhook, roleAdmin: mesh.RoleAdmin})
	settings.RegisterTopology(flags, &topology)
	flags.DurationVar(&cfg.PollInterval, settings.OutboxFlagPrefix+"poll-interval", 0, "how often the relay polls for events in case it missed a wake-up (default 1s)")
	flags.DurationVar(&cfg.Gather, "gather", 10*time.Millisecond, "how long the relay lets events collect under load; up to 100ms saves CPU time, and 0 gives the lowest latency")
	flags.DurationVar(&cfg.Grace, settings.OutboxFlagPrefix+"grace", 0, "how long the relay waits for NATS's ack before it sends an event again (default 10s)")
	flags.IntVar(&cfg.BatchSize, settings.OutboxFlagPrefix+"batch-size", 0, "rows that the relay reads at once; if unset, more from a distant Postgres (default 1000)")
	flags.IntVar(&cfg.MaxAttempts, settings.OutboxFlagPrefix+"max-attempts", 0, "how often NATS may reject an event, for example as too large, before the event fails (default 1)")
	flags.IntVar(&cfg.MaxLag, "max-lag", 0, "unacked messages per subscriber; above this limit its events wait in the table (default 100000)")
	flags.DurationVar(&cfg.ClaimTimeout, "claim-timeout", 0, "how long the relay waits for a handled event's outcome before it delivers the event again (default 10m)")
	flags.DurationVar(&cfg.StreamRetention, "stream-retention", 0, "how long the stream keeps handled events, for jetmesh recover and to detect duplicates (default 1h)")
	flags.DurationVar(&cfg.Retention, "retention", 0, "how long handled or skipped events and their keys are kept (default 168h)")
	flags.DurationVar(&cfg.TopicRetention, "topic-retention", 0, "how long published events are kept, unless their type has its own retention (default 168h)")
	flags.DurationVar(&cfg.InboxRetention, "inbox-retention", 0, "how long inbox notes of transactional handlers are kept; must exceed --retention (default 720h)")
	flags.StringVar(&profileFile, "cpu-profile", "", "file to write a CPU profile to, for go tool pprof")
	flags.BoolVar(&adoptCopy, "adopt-copy", false, "work on a copy of a database: send its waiting events and undo its running sagas")
	settings.CommandLineOnly(cmd, "cpu-profile", "adopt-copy")
	return cmd
}

// checkDatabaseCopy runs before any role starts. If the database is a copy of another, it returns an error, or adopts
// the copy if adopt is set.
func checkDatabaseCopy(ctx context.Context, s *settings.Settings, pool *pgxpool.Pool, roles *roleSet, adopt bool, log zerolog.Logger) error {
	ctx, cancel := context.WithTimeout(ctx, settings.ConnectTimeout)
	defer cancel()
	switch schema := outbox.Schema(s.Schema); {
	case adopt:
		adopted, err := operator.Schema(schema).AdoptCopy(ctx, pool)
		if adopted {
			log.Warn().Msg("this database is a copy, its outbox takes a new source id; if the original is gone, run `jetmesh outbox adopt`")
		}
		return err
	case roles.enabled[roleRelay] || roles.enabled[roleCommands] || roles.enabled[roleSaga]:
		if err := schema.RefuseCopy(ctx, pool); errors.Is(err, outbox.ErrCopy) { // the roles report or retry other errors
			return err
		}
	}
	return nil
}
