package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"jetmesh"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/lab/bench"
	"jetmesh/outbox"
)

// Commands returns `jetmesh bench` and the hidden commands that it runs as child processes.
func Commands(s *settings.Settings) []*cobra.Command {
	return []*cobra.Command{newBench(s), newNATSServer(), newBareRelay(), newSizeHost(), newPurgingRelay(s)}
}

func newBench(s *settings.Settings) *cobra.Command {
	f := &benchFlags{}
	cmd := benchCommand(s, f, bench.Run)
	cmd.Use = "bench"
	cmd.Short = "Measure throughput, latency and memory on this machine"
	cmd.Long = `Measure throughput, latency and memory on this machine.

NATS and the relay run as separate processes, handlers in this one. Without a database URL a private Postgres
is started; with one, a separate database is created on that server and dropped afterwards. Postgres must be
durable: with fsync, synchronous_commit or full_page_writes off, bench refuses. Figures go to
stdout, progress to stderr. Nothing else should run on the machine meanwhile.

Without a subcommand it measures bursts and single events; the subcommands measure one thing each, in the same way.

Choose with --phases. The figures of other phases are 0 or absent.

  insert                       transactions of one event each
  write                        the client's Write against a plain insert
  raw                          JetStream alone
  relay, end_to_end            a backlog sent; sent, handled and settled
  bare_relay, bare_end_to_end  the same by loops without guarantees
  latency, bare_latency        from commit to handler; the same without guarantees
  once, once_batch             outbox.Handle and HandleBatch, inserting a row for each event
  ordered                      one aggregate of an ordered subscriber
  start                        the first start of 20 subscribers
  takeover, takeover_kill      the pause after the active relay is stopped, or killed`
	f.phasesFlag(cmd, bench.DefaultPhases, bench.Phases)
	f.intFlag(cmd, &f.concurrency, "concurrency", bench.DefaultConcurrency, 1, 10_000, "concurrent handlers; once, once_batch and ordered use the default")
	f.intFlag(cmd, &f.events, "events", 100_000, 1000, 1_000_000, "events of each throughput phase")
	f.intFlag(cmd, &f.rate, "rate", 200, 1, 10_000, "events per second while latency is measured")
	f.intFlag(cmd, &f.seconds, "seconds", 10, 1, 600, "how long latency and write are measured; the limit for once and ordered")
	f.durationFlag(cmd, &f.silence, "silence", time.Minute, 0, 10*time.Minute, "idle time before one more event is measured; 0 skips this")
	f.checkCombination = func() error { return f.checkStream(max(f.events, f.rate*(f.seconds+2))) }
	cmd.AddCommand(newBenchSteady(s), newBenchAged(s), newBenchWriters(s), newBenchAlways(s), newBenchMemory(s), newBenchBare(s), newBenchAdmin(s), newBenchSaga(s), newBenchWebhook(s), newBenchSize(s), newBenchTopics(s), newBenchFlows(s))
	cmd.AddCommand(newBenchPurge(s), newBenchCommits(s), newBenchSnapshot(s))
	return cmd
}

func newBenchSteady(s *settings.Settings) *cobra.Command {
	f := &benchFlags{}
	cmd := benchCommand(s, f, bench.RunSteady)
	cmd.Use = "steady"
	cmd.Short = "Measure whether a mesh at half load stays as fast as it began"
	cmd.Long = `Measure whether a mesh at half load stays as fast as it began: events settled per second, latency and backlog of
each minute, and what they cost on Postgres's disk. The outbox keeps every row: ten minutes of 10,000 events per second
take about 15 GB in the temporary folder, or on the given server.`
	f.intFlag(cmd, &f.events, "events", 100_000, 1000, 1_000_000, "events for measuring the full load first, and of each backlog")
	f.intFlag(cmd, &f.rounds, "rounds", 0, 0, 100, "backlogs to drain afterwards, in the used outbox and in a new one")
	f.intFlag(cmd, &f.rate, "rate", 0, 0, 100_000, "events per second; 0: half of the measured full load")
	cmd.Flags().Float64Var(&f.minutes, "minutes", 10, "duration of the run")
	settings.CommandLineOnly(cmd, "minutes")
	f.durationFlag(cmd, &f.interval, "interval", time.Minute, time.Second, time.Hour, "length of each reported interval")
	f.checkCombination = func() error {
		if f.minutes > 600 || f.duration() < 2*f.interval {
			return fmt.Errorf("--minutes must be at least two --interval of %s, and at most 600, not %g", f.interval, f.minutes)
		}
		return f.checkStream(f.events)
	}
	return cmd
}

func newBenchAged(s *settings.Settings) *cobra.Command {
	f := &benchFlags{}
	cmd := benchCommand(s, f, bench.RunAged)
	cmd.Use = "aged"
	cmd.Short = "Measure whether many settled or waiting rows slow a backlog down"
	cmd.Long = `Measure backlogs end to end in an outbox with many settled or waiting rows, then in a new one. The old rows have empty
payloads. Allow 1 GB for each million in the temporary folder, or on the given server.`
	f.intFlag(cmd, &f.storedEvents, "settled", 1_000_000, 0, 100_000_000, "settled rows in the outbox")
	f.intFlag(cmd, &f.waitingRows, "waiting", 0, 0, 10_000_000, "rows whose consumers have no subscription")
	f.intFlag(cmd, &f.events, "events", 100_000, 1000, 1_000_000, "events of each backlog")
	f.intFlag(cmd, &f.rounds, "rounds", 3, 1, 100, "backlogs in each outbox")
	f.checkCombination = func() error { return f.checkStream(f.events * f.rounds) }
	return cmd
}

func newBenchWriters(s *settings.Settings) *cobra.Command {
	f := &benchFlags{}
	cmd := benchCommand(s, f, bench.RunWriters)
	cmd.Use = "writers"
	cmd.Short = "Measure how much waking the relay slows writers"
	cmd.Long = `Measure what writers lose to waking the relay: connections commit one event after the other, in turn with writers that
never notify, that notify while the relay sleeps, as the mesh's do, and that always notify.`
	f.intFlag(cmd, &f.connections, "connections", 64, 1, 1000, "connections that commit at full speed")
	f.intFlag(cmd, &f.rounds, "rounds", 7, 1, 100, "rounds; each measures every variant once")
	f.intFlag(cmd, &f.seconds, "seconds", 4, 1, 60, "how long each variant is measured in a round")
	return cmd
}

func newBenchAlways(s *settings.Settings) *cobra.Command {
	f := &benchFlags{}
	cmd := benchCommand(s, f, bench.RunAlways)
	cmd.Use = "always"
	cmd.Short = "Measure the relay with a NATS server that flushes before it acks"
	cmd.Long = `Measure the relay with a NATS server that flushes to disk before it acks (sync_interval: always), next to what a
plain NATS client reaches with atomic batches and with single messages, and to a bare loop from the table into atomic batches.`
	f.intFlag(cmd, &f.events, "events", 100_000, 1000, 1_000_000, "backlog that the relay sends")
	f.checkCombination = func() error { return f.checkStream(f.events) }
	return cmd
}

func newBenchMemory(s *settings.Settings) *cobra.Command {
	f := &benchFlags{}
	cmd := benchCommand(s, f, bench.RunMemory)
	cmd.Use = "memory"
	cmd.Short = "Measure the relay's memory with a small and with a large backlog"
	cmd.Long = `Measure the relay's memory with a small and with a large backlog, of which the small one is a tenth. No handlers
run. A million events take about 4 GB in the temporary folder.`
	f.intFlag(cmd, &f.events, "events", 1_000_000, 1000, 1_000_000, "rows of the large backlog")
	f.checkCombination = func() error { return f.checkStream(f.events) }
	return cmd
}

func newBenchBare(s *settings.Settings) *cobra.Command {
	f := &benchFlags{}
	cmd := benchCommand(s, f, bench.RunBare)
	cmd.Use = "bare"
	cmd.Short = "Measure the mesh next to bare loops without its guarantees"
	cmd.Long = `Measure the mesh next to bare loops that do its work without its guarantees, in the same processes: one reads rows, sends
them and updates each once; one acks each message and sends the ids back by the hundreds. The gap between a plain
NATS client and the loops is the cost of table, stream and handlers. The gap between the loops and the mesh is the cost of its guarantees.`
	f.intFlag(cmd, &f.events, "events", 100_000, 1000, 1_000_000, "events of each phase")
	f.checkCombination = func() error { return f.checkStream(f.events) }
	return cmd
}

func newBenchAdmin(s *settings.Settings) *cobra.Command {
	f := &benchFlags{}
	cmd := benchCommand(s, f, bench.RunAdmin)
	cmd.Use = "admin"
	cmd.Short = "Measure the admin API over a large outbox, and what it costs"
	cmd.Long = `Measure the admin API, in a separate process, over a large outbox: how long it takes to start, to answer, and to replay what
failed; then, in rounds, what it costs a busy mesh. A million events take about 3 GB in the temporary folder, or on the
given server.`
	f.intFlag(cmd, &f.storedEvents, "events", 1_000_000, 100, 10_000_000, "events in the outbox")
	f.intFlag(cmd, &f.failures, "failures", 100_000, 4, 400_000, "failed events, at most half of --events")
	f.intFlag(cmd, &f.commands, "commands", 100_000, 1, 400_000, "compensation commands, all failed")
	f.intFlag(cmd, &f.requests, "requests", 200, 1, 100_000, "requests of each kind")
	f.intFlag(cmd, &f.events, "backlog", 50_000, 1000, 1_000_000, "events handled in each round, with and without the admin API")
	f.intFlag(cmd, &f.rounds, "rounds", 5, 1, 100, "number of rounds")
	f.checkCombination = func() error {
		const ledger, dead, overhead = 512 << 20, 1 << 30, 1024
		switch {
		case f.failures > f.storedEvents/2:
			return fmt.Errorf("--failures must be at most half of --events, not %d of %d", f.failures, f.storedEvents)
		case f.commands*(f.payload*4/3+overhead) > ledger:
			return fmt.Errorf("%d commands of --payload %d do not fit their bucket of 512 MiB", f.commands, f.payload)
		case f.failures*(f.payload+overhead) > dead:
			return fmt.Errorf("%d failures of --payload %d do not fit the stream of dead letters of 1 GiB", f.failures, f.payload)
		}
		return f.checkStream(f.events)
	}
	return cmd
}

func newBenchSaga(s *settings.Settings) *cobra.Command {
	f := &benchFlags{}
	cmd := benchCommand(s, f, bench.RunSaga)
	cmd.Use = "saga"
	cmd.Short = "Measure a saga's overhead beyond its required commits"
	cmd.Long = `Measure sagas of two actions that do nothing: with a log in Postgres next to a bare loop of the same commits, without one next to
the business transaction alone.

A saga with a log waits for one commit before each call, and for that of the business transaction. Each is required: a call must be on disk
before it is made to survive a crash, and the decision must commit with the business data. A call's result is
written with the next commit.`
	f.intFlag(cmd, &f.connections, "connections", 16, 1, 1000, "concurrent sagas")
	f.intFlag(cmd, &f.rounds, "rounds", 5, 1, 100, "rounds; each measures every variant once")
	f.intFlag(cmd, &f.seconds, "seconds", 4, 1, 60, "how long each variant is measured in a round")
	return cmd
}

func newBenchWebhook(s *settings.Settings) *cobra.Command {
	f := &benchFlags{}
	cmd := benchCommand(s, f, bench.RunWebhook)
	cmd.Use = "webhook"
	cmd.Short = "Measure deliveries by HTTP, and what an endpoint that hangs costs the others"
	cmd.Long = `Measure deliveries by HTTP to a receiver in this process: from a backlog in the stream to one endpoint, next to a bare loop around Go's
client that sends the same requests, signed alike, on as many connections; then to ten endpoints that answer, and to ten of which one
never does.`
	f.intFlag(cmd, &f.events, "events", 10_000, 1000, 200_000, "events that each variant delivers in a round")
	f.intFlag(cmd, &f.connections, "connections", 64, 1, 1000, "concurrent requests")
	f.intFlag(cmd, &f.rounds, "rounds", 7, 1, 100, "rounds; each measures every variant once")
	f.checkCombination = func() error { return f.checkStream(f.events) }
	return cmd
}

func newBenchSize(s *settings.Settings) *cobra.Command {
	f := &benchFlags{}
	cmd := benchCommand(s, f, bench.RunSize)
	cmd.Use = "size"
	cmd.Short = "Measure what many subscribers, processes and databases cost"
	cmd.Long = `Measure what many subscribers, processes and databases cost while there is no event, and how long they take to start and to recover
after a restart of NATS.

Each process is a mesh on a connection of its own; a few processes of the system run them all, so that they fit a small machine. The
figures are per mesh. It needs Linux, about 20 MB for each database, and 3 MB for each process.`
	f.intFlag(cmd, &f.subscriptions, "subscriptions", 1000, 1, 10_000, "subscriptions, each with its own consumer")
	f.intFlag(cmd, &f.orderedSubscriptions, "ordered", 0, 0, 10_000, "subscribers that keep the order of their aggregates")
	f.intFlag(cmd, &f.processes, "processes", 100, 1, 1000, "processes that share the subscribers")
	f.intFlag(cmd, &f.databases, "databases", 10, 1, 200, "databases, each with a relay")
	f.intFlag(cmd, &f.seconds, "seconds", 30, 1, 3600, "length of the idle phase")
	f.checkCombination = func() error {
		switch {
		case f.orderedSubscriptions > f.subscriptions:
			return fmt.Errorf("--ordered must be at most --subscriptions, %d, not %d", f.subscriptions, f.orderedSubscriptions)
		case f.processes > f.subscriptions:
			return fmt.Errorf("--processes must be at most --subscriptions, %d, not %d: each has its share", f.subscriptions, f.processes)
		}
		return nil
	}
	return cmd
}

// benchCommand returns a command that calls run with the settings from its flags and prints the result.
func benchCommand[R any](s *settings.Settings, f *benchFlags, run func(context.Context, bench.Config) (R, error)) *cobra.Command {
	cmd := &cobra.Command{
		Args: settings.CheckArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("nats-url") {
				return settings.NewUsageError(errors.New("--nats-url does not apply: bench starts its own NATS server"))
			}
			if f.sharedBuffers != 0 && s.DatabaseURL != "" {
				return settings.NewUsageError(errors.New("--shared-buffers sets up the private Postgres: leave out the database URL, or set shared_buffers on your server"))
			}
			if err := f.check(); err != nil {
				return settings.NewUsageError(err)
			}
			// Catch SIGPIPE, so that piping into `head` cannot kill the process before it has cleaned up.
			broken := make(chan os.Signal, 1)
			signal.Notify(broken, syscall.SIGPIPE)
			defer signal.Stop(broken)
			exe, err := os.Executable()
			if err != nil {
				return fmt.Errorf("find this program's file: %w", err)
			}
			result, err := run(cmd.Context(), bench.Config{
				Executable: exe, NATSConf: jetmesh.NATSConf,
				DatabaseURL: s.DatabaseURL, Schema: outbox.Schema(s.Schema), Prefix: s.Prefix,
				Events: f.events, Payload: f.payload, Rate: f.rate, Duration: f.duration(), Interval: f.interval, Silence: f.silence,
				Connections: f.connections, Rounds: f.rounds, Stored: f.storedEvents, Failures: f.failures, Commands: f.commands, Requests: f.requests,
				Subscriptions: f.subscriptions, Ordered: f.orderedSubscriptions, Processes: f.processes, Databases: f.databases,
				Waiting: f.waitingRows, Phases: f.phases, Concurrency: f.concurrency, SharedBuffers: f.sharedBuffers, Fillfactor: f.fillfactor,
				RoundTrip: f.roundTrip, Profiles: f.profileDir, Progress: cmd.ErrOrStderr(), Logger: s.Logger(cmd.ErrOrStderr()),
			})
			if err != nil {
				return err
			}
			if f.output == "json" {
				return bench.WriteJSON(cmd.OutOrStdout(), result)
			}
			return bench.WriteTable(cmd.OutOrStdout(), result)
		},
	}
	cmd.Flags().StringVarP(&f.output, "output", "o", "table", "table or json")
	f.intFlag(cmd, &f.payload, "payload", 300, 2, 1_000_000, "bytes of each event, without headers")
	f.intFlag(cmd, &f.sharedBuffers, "shared-buffers", 0, 0, 1<<20, "MiB of shared_buffers for the private Postgres; 0: its default")
	f.intFlag(cmd, &f.fillfactor, "fillfactor", 0, 0, 100, "percent of an outbox page that new rows fill; 0: as migrated")
	f.durationFlag(cmd, &f.roundTrip, "round-trip", 0, 0, 200*time.Millisecond, "delay that a proxy adds to each round trip to Postgres and NATS")
	cmd.Flags().StringVar(&f.profileDir, "profiles", "", "folder for CPU profiles of the relay and the handlers in each phase")
	settings.CommandLineOnly(cmd, "profiles")
	return cmd
}
