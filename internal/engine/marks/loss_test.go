package marks

import (
	"math/rand/v2"
	"testing"
	"time"
)

// Doubts and losses reach the document in any order, since a doubt waits in the mark until an operator asks.
func TestNothingShrinksThePeriodOfAnUnrepairedLoss(t *testing.T) {
	t.Parallel()
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		later := func(t time.Time) time.Time { return t.Add(time.Duration(random.IntN(100)) * time.Minute) }
		var all Losses
		var unrepaired []Period
		for step := range int64(12) {
			found := &Loss{Reader: Reader{Consumer: "billing"}, Database: "db", Returned: true, Parts: map[string]*Part{"shop": {}}}
			found.Since = later(time.Unix(0, 0))
			found.Until = later(found.Since)
			found.NoticedAt = later(found.Until)
			stored := all.Find("billing")
			switch action := random.IntN(4); {
			case action == 0: // a restore
				found.Counter = step + 1
				found.Parts["shop"].Proven = true
				unrepaired = append(unrepaired, found.Period)
				all.Add([]*Loss{found})
			case action == 1 || stored == nil: // a doubt
				all.Add([]*Loss{found})
			case !stored.Parts["shop"].Asked: // an operator approves
				stored.Parts["shop"].Asked = true
				stored.ApprovedAt = found.NoticedAt
			default: // the repair ends
				stored.Parts["shop"].Reopened = &Reopened{}
				unrepaired = nil
			}
			stored = all.Find("billing")
			for _, p := range unrepaired {
				if stored.Since.After(p.Since) || stored.Until.Before(p.Until) || stored.NoticedAt.Before(p.NoticedAt) {
					t.Fatalf("seed %d, step %d: the period is %v, but %v is not repaired", seed, step, stored.Period, p)
				}
			}
		}
	}
}
