package snapshot

import (
	"slices"
	"time"

	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/natsx/roster"
	"jetmesh/mesh"
)

// Unstored has the ids of ordered events whose rows may not tell a postponement, because the subscriber or the relay is of
// release 0.7.
type Unstored struct {
	Postponed map[string]bool
	Doubtful  map[string]bool // they are retrying, and nothing says whether they have been postponed since
}

// firstReportAfter is how long a new process may take to run the failed events, and to report their postponement.
const firstReportAfter = 25 * time.Second

// Unstored asks the failure records, and else the processes' reports.
func (s *Snapshot) Unstored() Unstored {
	u := Unstored{Postponed: map[string]bool{}, Doubtful: map[string]bool{}}
	reports := roster.PostponedInOrder(s.Processes, s.At)
	for i := range s.Subscriptions {
		sub := &s.Subscriptions[i]
		if sub.Kind != mesh.KindOwner {
			continue
		}
		report := reports[sub.Name]
		for _, id := range slices.Concat(report.IDs, report.FailedIDs) {
			u.Postponed[id] = true
		}
		isListed := report.Failed == len(report.FailedIDs) && len(s.Blocked[sub.Name]) > 0 && s.reportsPostponements(sub.Name)
		for j := range s.Blocked[sub.Name] {
			switch head := &s.Blocked[sub.Name][j].Head; {
			case ledger.IsPostponed(head):
				u.Postponed[head.EventID] = true
			case head.Wait != "":
				delete(u.Postponed, head.EventID) // it has failed since the report
			case !isListed && !u.Postponed[head.EventID]:
				u.Doubtful[head.EventID] = true
			}
		}
	}
	return u
}

func (s *Snapshot) reportsPostponements(subscription string) bool {
	return slices.ContainsFunc(s.Processes, func(p roster.Process) bool {
		info := p.Subscription(subscription)
		return info != nil && info.Load != nil && s.At.Sub(p.SeenAt) <= roster.GoneAfter && s.At.Sub(p.StartedAt) >= firstReportAfter
	})
}
