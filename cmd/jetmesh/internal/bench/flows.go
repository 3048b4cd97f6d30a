package bench

import (
	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/lab/bench"
)

func newBenchFlows(s *settings.Settings) *cobra.Command {
	f := &benchFlags{}
	cmd := benchCommand(s, f, bench.RunFlows)
	cmd.Use = "flows"
	cmd.Short = "Measure flows next to transactional handlers, and what waiting flows cost"
	cmd.Long = `Measure flows of three steps next to transactional handlers. Such a flow needs six handlers: three of
participants, which do nothing here, and three of its own.

With --waiting, also measure the CPU time of an idle mesh without and with that many waiting
flows, and the rate beside them. A million take some minutes, and about 5 GB in the temporary
folder.`
	f.intFlag(cmd, &f.events, "flows", 5000, 10, 100_000, "flows of each backlog")
	f.intFlag(cmd, &f.waitingRows, "waiting", 0, 0, 10_000_000, "flows that wait for an event")
	f.intFlag(cmd, &f.seconds, "seconds", 60, 1, 3600, "length of each idle measurement; the limit for transactional handlers")
	f.checkCombination = func() error { return f.checkStream(6 * f.events) }
	return cmd
}
