//go:build soak

package hookqueue_test

import (
	"math/bits"
	"testing"
	"time"

	"jetmesh/internal/webhooks/hookqueue"
)

func TestSoakSixProcessesOnASlowNATSHoldAllShards(t *testing.T) {
	for _, roundTrip := range []time.Duration{150 * time.Millisecond, 300 * time.Millisecond, 500 * time.Millisecond} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			var runners []*hookqueue.Runner
			for range 6 {
				runners = append(runners, f.run(f.far(roundTrip), nil))
			}
			time.Sleep(25 * time.Second) // they share the shards out
			const looks = 300
			unheld := 0
			for range looks {
				var held uint32
				for _, r := range runners {
					share := r.Share()
					if held&share != 0 {
						t.Error("a shard has two holders")
					}
					held |= share
				}
				unheld += bits.OnesCount32(^held)
				time.Sleep(100 * time.Millisecond)
			}
			t.Logf("shards had no holder for %.1f %% of the time", 100*float64(unheld)/looks/32)
			if unheld > 0 {
				t.Fail()
			}
		})
	}
}
