package bench

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/serve"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/lab/bench"
)

func newBenchPurge(s *settings.Settings) *cobra.Command {
	f := &benchFlags{}
	cmd := benchCommand(s, f, bench.RunPurge)
	cmd.Use = "purge"
	cmd.Short = "Measure whether a rate holds while old data is purged"
	cmd.Long = `Measure whether a rate holds while old data is purged. Events are written, handled and purged
together, with a retention of one minute, until no table has grown by 5 % in a minute. The rate
has held if less than 2 s of events are waiting then.

Choose with --phases:

  rows   written events and empty handlers
  inbox  written events and transactional handlers
  log    published events, one subscriber and empty handlers

Each phase takes about four minutes, and 3 GB in the temporary folder at 5,000 events a second.`
	f.phasesFlag(cmd, bench.PurgePhases, bench.PurgePhases)
	f.intFlag(cmd, &f.rate, "rate", 0, 0, 100_000, "events per second; 0: half of each phase's full load")
	f.intFlag(cmd, &f.events, "events", 50_000, 1000, 1_000_000, "events for measuring the full load first")
	cmd.Flags().Float64Var(&f.minutes, "minutes", 10, "longest duration of a phase")
	settings.CommandLineOnly(cmd, "minutes")
	f.durationFlag(cmd, &f.interval, "interval", 10*time.Second, time.Second, time.Minute, "time between two samples")
	f.checkCombination = func() error {
		if !(f.minutes <= 600) || f.duration() < f.interval {
			return fmt.Errorf("--minutes must be at least one --interval of %s, and at most 600, not %g", f.interval, f.minutes)
		}
		return f.checkStream(f.events)
	}
	return cmd
}

// newPurgingRelay returns the hidden command that `bench purge` runs as its relay. It differs from `jetmesh serve` in
// one point: it purges the log without waiting an hour for subscribers to register in the new bucket.
func newPurgingRelay(s *settings.Settings) *cobra.Command {
	cmd := serve.Command(s)
	cmd.Use = "purging-relay"
	cmd.Short = "Run the relay of bench purge"
	cmd.Long = ""
	cmd.Hidden = true
	cmd.PreRun = func(*cobra.Command, []string) {
		s.Tune = func(v *tuning.Values) { v.NewBucketGrace = 0 }
	}
	return cmd
}
