package bench

import (
	"errors"
	"fmt"
	"jetmesh"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/bench"
	"jetmesh/outbox"
)

// Commands returns `jetmesh bench` and the hidden command that it runs as a child process.
func Commands(s *settings.Settings) []*cobra.Command {
	return []*cobra.Command{newBench(s), newNATSServer()}
}

func newBench(s *settings.Settings) *cobra.Command {
	f := &benchFlags{}
	cmd := benchCommand(s, f)
	cmd.Use = "bench"
	cmd.Short = "Measure throughput, latency and memory on this machine"
	cmd.Long = `Measure throughput, latency and memory on this machine.

NATS and the relay run as separate processes, handlers in this one. Without a database URL a private Postgres
is started; with one, a separate database is created on that server and dropped afterwards. Postgres must be
durable: with fsync, synchronous_commit or full_page_writes off, bench refuses. Figures go to
stdout, progress to stderr. Nothing else should run on the machine meanwhile.

Choose with --phases. The figures of other phases are 0 or absent.

  insert                       transactions of one event each
  write                        the client's Write against a plain insert
  raw                          JetStream alone
  relay, end_to_end            a backlog sent; sent, handled and settled
  latency                      from commit to handler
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
	return cmd
}

// benchCommand returns a command that runs the benchmark with the settings from its flags and prints the result.
func benchCommand(s *settings.Settings, f *benchFlags) *cobra.Command {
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
			result, err := bench.Run(cmd.Context(), bench.Config{
				Executable: exe, NATSConf: jetmesh.NATSConf,
				DatabaseURL: s.DatabaseURL, Schema: outbox.Schema(s.Schema), Prefix: s.Prefix,
				Events: f.events, Payload: f.payload, Rate: f.rate, Duration: time.Duration(f.seconds) * time.Second, Silence: f.silence,
				Phases: f.phases, Concurrency: f.concurrency, SharedBuffers: f.sharedBuffers,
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
	f.durationFlag(cmd, &f.roundTrip, "round-trip", 0, 0, 200*time.Millisecond, "delay that a proxy adds to each round trip to Postgres and NATS")
	cmd.Flags().StringVar(&f.profileDir, "profiles", "", "folder for CPU profiles of the relay and the handlers in each phase")
	settings.CommandLineOnly(cmd, "profiles")
	return cmd
}
