package sim

import (
	"flag"
	"math"
	"os"
	"testing"

	"jetmesh/internal/testkit/leaktest"
	"jetmesh/internal/testkit/pgtest"
)

var (
	searchFor    = flag.Duration("duration", 0, "search with fresh seeds for this long")
	firstSeed    = flag.Uint64("seed", 0, "the first seed of the search; default: from the time")
	maxHistories = flag.Int("histories", math.MaxInt, "end the search after this many histories")
	with         = flag.String("with", "", "features that every history of the search has, separated by commas")
	historyFile  = flag.String("history", "", "run this history, with the product's logs")
	shrinkRuns   = flag.Int("shrink", 60, "the most runs for shrinking a failure")
	untilRule    = flag.String("until", "", "end the search once a rule that matches this regular expression is broken")
	shrinkFile   = flag.Bool("again", false, "shrink the history further")
	failuresDir  = flag.String("failures", "", "the folder for the histories that fail")
)

// These variables tell a child process what to play.
const historyVariable, resultVariable, logVariable = "JETMESH_SIM_HISTORY", "JETMESH_SIM_RESULT", "JETMESH_SIM_LOG"

func TestMain(m *testing.M) {
	flag.Parse()
	run := func() int { return pgtest.Run(m) }
	if os.Getenv(historyVariable) != "" || *searchFor > 0 || *historyFile != "" { // these take as long as they are told to
		os.Exit(run())
	}
	os.Exit(leaktest.Run(run))
}
