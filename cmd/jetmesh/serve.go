package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

func newServe(s *settings) *cobra.Command {
	var topology mesh.Topology
	var cfg outbox.RelayConfig
	var profileFile string
	var listen string
	var adoptCopy bool
	var roles serveRoles
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run the relay and the other server roles until interrupted",
		Long: `Run the relay and the other server roles until interrupted.

The role relay publishes events and settles their rows. The role commands submits the compensation commands that services
wrote in their transactions, and wakes executors that missed a wake-up; services execute the commands. It connects as the
handler user of nats.conf: set --commands-nats-url if --nats-url has the relay user.

The role saga marks sagas dead that no service's saga.Relay finishes: only a service has the code to compensate
its sagas. The role needs only Postgres.

The role webhook delivers events by HTTP: to the endpoints in the --webhook settings, and to those that
operators create (jetmesh webhooks). It connects as the webhook user of nats.conf: set --webhook-nats-url.

The role admin serves the admin API, as the admin user of nats.conf: set --admin-nats-url if --nats-url has
another user. Clients need a token: jetmesh token create.

Missing streams and buckets are created, even after a server's disk is lost, if the NATS user may
create them. The relay user of nats.conf may not: run jetmesh topology apply first. The schema must be migrated
(jetmesh migrate up). Several processes may serve the same outbox: one relay is active, the others stand by.

Spans are exported if OTEL_EXPORTER_OTLP_ENDPOINT is set.`,
		Args: usage(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			ctx := cmd.Context()
			defer runtime.KeepAlive(ballast())
			log := s.logger(cmd.ErrOrStderr())
			logVersion(log)
			defer startTracing(ctx, log)()
			stopProfile, err := profile(profileFile)
			if err != nil {
				return err
			}
			defer func() { err = errors.Join(err, stopProfile()) }()
			if err := roles.complete(s); err != nil {
				return err
			}
			openPool := s.pool
			if roles.has[serveAdmin] { // operators need the admin API during an outage
				openPool = func(ctx context.Context, least int32) (*pgxpool.Pool, error) { return s.patientPool(ctx, least, log) }
			}
			pool, err := openPool(ctx, 8)
			if err != nil {
				return err
			}
			defer pool.Close()
			if err := admitCopy(ctx, s, pool, &roles, adoptCopy, log); err != nil {
				return err
			}
			ready := sync.OnceFunc(func() { fmt.Fprintln(cmd.OutOrStdout(), "jetmesh serve: ready") })
			monitor := newMonitor(pool, s.schema, log)
			monitor.health.Roles = slices.Collect(maps.Keys(roles.has))
			if !roles.needNATS() {
				monitor.health.Conn = nil
			}
			if err := monitor.listen(listen); err != nil {
				return err
			}
			if url := monitor.url(); url != "" {
				fmt.Fprintln(cmd.OutOrStdout(), "jetmesh serve: metrics at", url)
			}
			return monitor.during(ctx, func(ctx context.Context) error {
				return roles.serve(ctx, ready, map[string]role{
					serveRelay: func(ctx context.Context, started func()) error {
						return runRelay(ctx, s, pool, topology, cfg, monitor, log, started)
					},
					serveCommands: func(ctx context.Context, started func()) error {
						return runCommands(ctx, s, &roles, topology, monitor, log, started)
					},
					serveSaga: func(ctx context.Context, started func()) error {
						return runSaga(ctx, s, roles.saga, pool, monitor, log, started)
					},
					serveWebhook: func(ctx context.Context, started func()) error {
						return runWebhook(ctx, s, &roles, topology, monitor, log, started)
					},
					serveAdmin: func(ctx context.Context, started func()) error {
						say := func() { fmt.Fprintln(cmd.OutOrStdout(), "jetmesh serve: admin API at http://"+roles.admin.listen) }
						return runAdmin(ctx, s, &roles, pool, topology, monitor, log, say, started)
					},
				})
			})
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&listen, "listen", "", "address of GET /metrics, /livez and /readyz, such as 127.0.0.1:9464; they need no authentication (default: none)")
	roles.register(flags)
	s.nats.registerRoles(flags, map[string]mesh.Role{serveCommands: mesh.RoleHandler, serveWebhook: mesh.RoleWebhook, serveAdmin: mesh.RoleAdmin})
	registerTopology(flags, &topology)
	flags.DurationVar(&cfg.PollInterval, outboxFlags+"poll-interval", 0, "how often the relay polls for events in case it missed a wake-up (default 1s)")
	flags.DurationVar(&cfg.Grace, outboxFlags+"grace", 0, "how long the relay waits for a publish ack before it publishes again (default 10s)")
	flags.IntVar(&cfg.BatchSize, outboxFlags+"batch-size", 0, "rows that the relay reads at once; if unset, more from a distant Postgres (default 1000)")
	flags.IntVar(&cfg.MaxAttempts, outboxFlags+"max-attempts", 0, "how often NATS may reject an event, for example as too large, before the event fails (default 1)")
	flags.IntVar(&cfg.MaxLag, "max-lag", 0, "unacked messages per owner; above this limit its events wait in the table (default 100000)")
	flags.DurationVar(&cfg.ClaimTimeout, "claim-timeout", 0, "how long the relay waits for a handled event's outcome before it delivers the event again (default 10m)")
	flags.DurationVar(&cfg.StreamRetention, "stream-retention", 0, "how long the stream keeps handled events for late taps (default 1h)")
	flags.DurationVar(&cfg.Retention, "retention", 0, "how long settled events and their keys are kept (default 168h)")
	flags.DurationVar(&cfg.InboxRetention, "inbox-retention", 0, "how long inbox notes of Once handlers are kept; must exceed --retention (default 720h)")
	flags.StringVar(&profileFile, "cpu-profile", "", "file to write a CPU profile to, for go tool pprof")
	flags.BoolVar(&adoptCopy, "adopt-copy", false, "work on a copy of a database: publish its waiting events and compensate its running sagas")
	argument(cmd, "cpu-profile", "adopt-copy")
	return cmd
}

// outboxFlags prefixes the relay's settings whose names would be ambiguous alone.
const outboxFlags = "outbox-"

// runRelay runs the role relay over the losses of its connection.
func runRelay(ctx context.Context, s *settings, pool *pgxpool.Pool, topology mesh.Topology, cfg outbox.RelayConfig, monitor *monitor, log zerolog.Logger, started func()) error {
	own := s.as(mesh.RoleRelay, "")
	connect := func() (*nats.Conn, error) { return own.connectNATS(ctx, log) }
	return mesh.KeepConnected(ctx, connect, func(ctx context.Context, nc *nats.Conn) error {
		relay, m, err := newRelay(ctx, s, pool, nc, topology, cfg, log)
		if err != nil {
			return err
		}
		monitor.relay.Store(relay)
		done, err := monitor.watch(m, relay.Collector())
		if err != nil {
			return err
		}
		defer done()
		started()
		return relay.Run(ctx)
	})
}

// ballast is untouched memory: it is not resident, but raises the garbage collector's target. A relay's heap is only a few
// megabytes, so collections would otherwise take a fifth of its time. GOGC or GOMEMLIMIT, if set, take precedence.
func ballast() [][]byte {
	if os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" || debug.SetMemoryLimit(-1) < 128<<20 { // it counts against the limit
		return nil
	}
	// In pieces: Go clears a whole allocation, which makes it resident, if any of its pages was used before.
	pieces := make([][]byte, 20)
	for i := range pieces {
		pieces[i] = make([]byte, 1<<20)
	}
	return pieces
}

func registerTopology(flags *pflag.FlagSet, t *mesh.Topology) {
	flags.IntVar(&t.Replicas, "replicas", 0, "replicas of the streams to create: 1 or 3 (default: same as existing streams, or 1)")
	flags.Int64Var(&t.MaxBytes, "max-bytes", 0, "size of the events stream to create, in bytes (default 4 GiB)")
	flags.Int64Var(&t.MaxCommandBytes, "max-command-bytes", 0, "size of the commands bucket to create, in bytes (default 512 MiB)")
	flags.DurationVar(&t.AuditRetention, "audit-retention", 0, "retention of the audit stream to create (default 8760h)")
}

// newRelay prepares the streams and makes a relay that is ready to run, and its mesh.
func newRelay(ctx context.Context, s *settings, pool *pgxpool.Pool, nc *nats.Conn, topology mesh.Topology, cfg outbox.RelayConfig, log zerolog.Logger) (*outbox.Relay, *mesh.Mesh, error) {
	m, err := mesh.New(nc, mesh.Config{Prefix: s.prefix, Topology: topology, CreateStreams: true, Role: mesh.RoleRelay, Logger: log})
	if err != nil {
		return nil, nil, s.explain(err)
	}
	if err := m.ApplyTopology(ctx, topology); err != nil {
		return nil, nil, s.explain(err)
	}
	cfg.Schema, cfg.Logger = outbox.Schema(s.schema), log
	relay, err := outbox.NewRelay(pool, m, cfg)
	return relay, m, s.explain(err)
}
