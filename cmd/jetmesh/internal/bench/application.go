package bench

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/lab/bench"
)

func newBenchCommits(s *settings.Settings) *cobra.Command {
	f := &benchFlags{}
	cmd := benchCommand(s, f, bench.RunCommits)
	cmd.Use = "commits"
	cmd.Short = "Measure how much an event slows an application with slow commits"
	cmd.Long = `Measure an application's commits with and without an event. commit_delay makes each commit take
1, 5 and 20 ms longer, as a cloud disk or a synchronous standby does. It needs a superuser.

Choose with --phases:

  ways      each way of writing, publishing or scheduling an event, and starting a flow
  outboxes  the same load, spread over ten outboxes of one Postgres server
  killed    from the moment at which a sleeping relay is killed`
	f.phasesFlag(cmd, bench.CommitsPhases, bench.CommitsPhases)
	f.intFlag(cmd, &f.rate, "rate", 600, 1, 10_000, "transactions offered per second")
	f.intFlag(cmd, &f.connections, "connections", 16, 1, 64, "connections that commit them")
	f.intFlag(cmd, &f.seconds, "seconds", 10, 1, 600, "how long each case is measured")
	f.checkCombination = func() error { return f.checkStream(10 * f.rate * f.seconds) }
	return cmd
}

func newBenchSnapshot(s *settings.Settings) *cobra.Command {
	f := &benchFlags{}
	cmd := benchCommand(s, f, bench.RunSnapshot)
	cmd.Use = "snapshot"
	cmd.Short = "Measure writes and deliveries while a snapshot stays open"
	cmd.Long = `Measure writes and deliveries while a snapshot stays open, as during a long report or pg_dump.
Postgres cannot remove old row versions then. Events are written and published at the same time.`
	f.intFlag(cmd, &f.rate, "rate", 200, 1, 10_000, "written events per second, and as many published ones")
	cmd.Flags().Float64Var(&f.minutes, "minutes", 20, "duration of the run")
	settings.CommandLineOnly(cmd, "minutes")
	f.durationFlag(cmd, &f.interval, "interval", time.Minute, time.Second, time.Hour, "length of each reported interval")
	f.checkCombination = func() error {
		if !(f.minutes <= 600) || f.duration() < f.interval {
			return fmt.Errorf("--minutes must be at least one --interval of %s, and at most 600, not %g", f.interval, f.minutes)
		}
		return nil
	}
	return cmd
}
