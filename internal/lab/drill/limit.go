//go:build unix

package drill

import (
	"cmp"
	"slices"
	"time"

	"jetmesh/internal/lab/drill/workload"
)

// maxRunTime is longer than any handler's planned work. A longer run was frozen, and may have lost its concurrency
// slot.
const maxRunTime = 2 * time.Second

// checkLimit reports each moment at which more handlers ran than the Limit allows, and returns the peak concurrency. It
// ignores runs that were killed or frozen, and runs near a wipe or power cut, which resets the limiter's count.
func (o *oracle) checkLimit() (peak int) {
	type run struct{ process, eventID string }
	type step struct {
		at      time.Duration
		by      int
		eventID string
	}
	began := map[run]time.Duration{}
	var steps []step
	for _, entry := range o.e.Journal {
		if o.orders[entry.EventID].Consumer != workload.Limited {
			continue
		}
		switch r := (run{entry.Process, entry.EventID}); entry.Kind {
		case workload.Begin:
			began[r] = entry.At
		case workload.Succeeded, workload.Failed, workload.CutOff:
			from, running := began[r]
			delete(began, r)
			wiped := func(f injectedFault) bool {
				return (f.Kind == Wipe || f.Kind == PowerCut) && f.overlaps(period{from - 2*recoveryTime, entry.At})
			}
			if running && entry.At-from < maxRunTime && !slices.ContainsFunc(o.e.Faults, wiped) {
				steps = append(steps, step{from, 1, entry.EventID}, step{entry.At, -1, entry.EventID})
			}
		}
	}
	slices.SortFunc(steps, func(a, b step) int { return cmp.Or(cmp.Compare(a.at, b.at), a.by-b.by) })
	running := 0
	for _, s := range steps {
		running += s.by
		peak = max(peak, running)
		if s.by > 0 && running > workload.MaxRunning {
			o.addFinding("limit", s.eventID, "began as one of %d handlers at once, under a limit of %d", running, workload.MaxRunning)
		}
	}
	return peak
}
