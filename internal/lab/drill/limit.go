//go:build unix

package drill

import (
	"cmp"
	"slices"
	"time"

	"jetmesh/internal/lab/drill/workload"
)

// longestRun exceeds the work of any event. A longer run was frozen, and may have lost its slot.
const longestRun = 2 * time.Second

// limit finds moments at which more handlers ran than the Limit allows, and returns the highest number. It leaves out runs that
// were killed or frozen, and those around a wipe, after which the count begins anew.
func (o *oracle) limit() (peak int) {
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
		switch r := (run{entry.Process, entry.EventID}); entry.Word {
		case workload.Begin:
			began[r] = entry.At
		case workload.Succeeded, workload.Failed, workload.CutOff:
			from, running := began[r]
			delete(began, r)
			wiped := func(f struckFault) bool {
				return f.Kind == Wipe && f.overlaps(period{from - 2*recoversWithin, entry.At})
			}
			if running && entry.At-from < longestRun && !slices.ContainsFunc(o.e.Faults, wiped) {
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
			o.wrong("limit", s.eventID, "began as one of %d handlers at once, under a limit of %d", running, workload.MaxRunning)
		}
	}
	return peak
}
