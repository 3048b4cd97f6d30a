package consume

import (
	"slices"
	"time"

	"jetmesh/internal/natsx/roster"
)

func (pool *Pool) listRunners() []*runner {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	return slices.Clone(pool.runners)
}

// sampleRuns lists the handlers that have run for a while, the longest first. It reads what the heartbeats keep anyway,
// so a delivery does no work for it.
func (pool *Pool) sampleRuns() (runs []roster.Run) {
	for _, r := range pool.listRunners() {
		runs = append(runs, r.hung.runs()...)
		for _, d := range r.heartbeats.list() {
			if run, found := d.shownRun(); found && time.Since(run.Since) >= roster.RunningAfter {
				runs = append(runs, run)
			}
		}
	}
	for i := range runs {
		runs[i].Since = runs[i].Since.UTC()
	}
	roster.SortRuns(runs)
	return runs[:min(len(runs), roster.MaxRuns)]
}

// runsAreDue reports whether the process must store its record for the sake of its runs: they have changed, or their
// report would expire.
func runsAreDue(stored *roster.Process, runs []roster.Run, now time.Time) bool {
	age := now.Sub(stored.SeenAt)
	if slices.Equal(runs, stored.Running) {
		return len(runs) > 0 && age >= roster.HungReportInterval
	}
	return age >= roster.RunReportInterval
}
