package bench

import (
	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/lab/bench"
)

func newBenchTopics(s *settings.Settings) *cobra.Command {
	f := &benchFlags{}
	cmd := benchCommand(s, f, bench.RunTopics)
	cmd.Use = "topics"
	cmd.Short = "Measure published events next to written ones"
	cmd.Long = `Measure published events next to written ones. The run fails if a delivery is missing.

Choose with --phases:

  rate     deliveries a second to 1, 5 and 20 subscribers, and the rate of written events
  latency  from commit to handler, for Publish and for Write
  writer   transactions a second that publish to no subscriber and to 20
  quiet    the relay's CPU time and writes, with and without subscribers of quiet types
  history  the relay's memory while a new subscriber reads old events

The first four take about a minute. A million old events take some minutes, and about 5 GB in the
temporary folder.`
	f.phasesFlag(cmd, bench.TopicPhases, bench.TopicPhases)
	f.intFlag(cmd, &f.events, "deliveries", 60_000, 100, 1_000_000, "deliveries of each backlog in phase rate")
	f.intFlag(cmd, &f.rate, "rate", 100, 1, 10_000, "events per second in phases latency and quiet")
	f.intFlag(cmd, &f.seconds, "seconds", 5, 1, 600, "length of each measurement in phases latency, writer and quiet")
	f.intFlag(cmd, &f.subscriptions, "quiet-subscribers", 1000, 1, 10_000, "subscribers of quiet types, each with its own type")
	f.intFlag(cmd, &f.storedEvents, "old-events", 1_000_000, 100, 10_000_000, "events that the subscriber reads in phase history")
	f.checkCombination = func() error { return f.checkStream(max(f.events, f.rate*(f.seconds+2))) }
	return cmd
}
