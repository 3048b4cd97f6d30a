package sim

import (
	"flag"
	"math"
	"os"
	"testing"

	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/pgtest"
)

var (
	searchFor    = flag.Duration("duration", 0, "search with fresh seeds for this long")
	firstSeed    = flag.Uint64("seed", 0, "the first seed of the search; default: from the time")
	maxHistories = flag.Int("histories", math.MaxInt, "end the search after this many histories")
	with         = flag.String("with", "", "features that every history of the search has, separated by commas")
	historyFile  = flag.String("history", "", "run this history, with the product's logs")
	shrinkRuns   = flag.Int("shrink", 60, "the most runs for shrinking a failure")
	shrinkFile   = flag.Bool("again", false, "shrink the history further")
	failuresDir  = flag.String("failures", "../../../.cache/sim", "the folder for the histories that violate a rule, and their logs")
	gate         = flag.String("gate", "", "put back the old faults that match this regular expression, and play the history of each")
	pin          = flag.Bool("pin", false, "with -gate: a history must fail five times of five with its fault")
)

// These variables tell a child process what to play.
const historyVariable, resultVariable = "JETMESH_SIM_HISTORY", "JETMESH_SIM_RESULT"

// isCommand reports whether the tests run as `make sim` or `make sim-gate`.
func isCommand() bool { return *searchFor > 0 || *historyFile != "" || *gate != "" }

func readHistory(file string) History { return must(Parse(string(must(os.ReadFile(file))))) }

func TestMain(m *testing.M) {
	flag.Parse()
	run := func() int { return pgtest.Run(m) }
	if os.Getenv(historyVariable) != "" || isCommand() { // these take as long as they are told to
		os.Exit(run())
	}
	os.Exit(leaktest.Run(run))
}
