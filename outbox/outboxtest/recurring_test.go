//go:build full

package outboxtest_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
)

func TestAdvanceMakesEachOccurrence(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	due := mesh.Topic[struct{}]{Type: "report.due", AggregateType: "report"}
	var reports atomic.Int64
	env.Handle(
		env.Outbox.Recur(outbox.Recurring{Name: "nightly", Cron: "0 3 * * *", Event: due.New("sales", struct{}{})}),
		mesh.Handle(due.Subscriber("reports", mesh.FromOldest), func(_ context.Context, d mesh.Delivery[struct{}]) error {
			reports.Add(1)
			if d.Time.UTC().Hour() != 3 {
				t.Errorf("an event stands for %s", d.Time)
			}
			return nil
		}),
	)
	for _, step := range [][2]int64{{3, 3}, {1, 4}} {
		env.Advance(time.Duration(step[0]) * 24 * time.Hour)
		env.Settle()
		if reports.Load() != step[1] {
			t.Errorf("%d reports, want %d", reports.Load(), step[1])
		}
	}
}
