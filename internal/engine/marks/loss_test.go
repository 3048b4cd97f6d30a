package marks

import (
	"math/rand/v2"
	"testing"
	"time"
)

// Doubts and losses reach the document in any order, since a doubt waits in the mark until an operator asks.
func TestNothingShrinksThePeriodOfAnUnrepairedLoss(t *testing.T) {
	t.Parallel()
	sources := []string{"shop", "stock"}
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		later := func(t time.Time) time.Time { return t.Add(time.Duration(random.IntN(100)) * time.Minute) }
		var all Losses
		var counter int64
		unrepaired := map[string][]Period{} // by source id
		for step := range 20 {
			found := &Loss{Reader: Reader{Consumer: "billing"}, Database: "db", Returned: true, Parts: map[string]*Part{"shop": {}, "stock": {}}}
			found.Since = later(time.Unix(0, 0))
			found.Until = later(found.Since)
			found.NoticedAt = found.Until
			source := sources[random.IntN(2)]
			stored := all.Find("billing")
			switch action := random.IntN(6); {
			case action == 0: // a restore
				if stored != nil && stored.ApprovedAt.IsZero() { // the last one may not have raised the mark
					counter -= random.Int64N(2)
				}
				counter = max(counter, 0) + 1
				found.Counter = counter
				found.Parts[source].Proven = true
				fallthrough
			case action == 1 || stored == nil: // a doubt
				if found.Counter > 0 || stored == nil || stored.ApprovedAt.IsZero() || !stored.Covers(found.Period) {
					for _, source := range sources {
						unrepaired[source] = append(unrepaired[source], found.Period)
					}
				}
				all.Add([]*Loss{found})
			case stored.Parts[source] == nil:
			case !stored.Parts[source].Asked: // an operator approves while this relay runs
				stored.Parts[source].Asked = true
				stored.ApprovedAt = found.NoticedAt
			default: // this outbox's repair ends
				stored.SetReport([]string{source}, Reopened{Events: random.IntN(2)})
				delete(unrepaired, source)
			}
			stored = all.Find("billing")
			for source, periods := range unrepaired {
				for _, p := range periods {
					part := stored.Parts[source]
					if !stored.Covers(p) || stored.NoticedAt.Before(p.NoticedAt) || part == nil || part.Reopened != nil {
						t.Fatalf("seed %d, step %d: the period is %v and the part %+v, but %v is not repaired", seed, step, stored.Period, part, p)
					}
				}
			}
		}
	}
}
