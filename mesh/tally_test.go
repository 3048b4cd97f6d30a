package mesh_test

import (
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/view"
)

// Whatever comes, changes and goes, a tally says what a count of all that are there says.
func TestTallyAgreesWithACount(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		there := map[int]view.Counted{}
		var tally view.Tally
		remove := func(i int) {
			if old, ok := there[i]; ok {
				tally.Remove(old)
				delete(there, i)
			}
		}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			i := rapid.IntRange(0, 9).Draw(t, "which")
			remove(i)
			if rapid.IntRange(0, 3).Draw(t, "goes") > 0 {
				c := view.Counted{TallyKey: view.TallyKey{
					Subscription: rapid.SampledFrom([]string{"a", "b"}).Draw(t, "subscription"), Consumer: "orders", Type: rapid.SampledFrom([]string{"x", "y"}).Draw(t, "type"),
					Status: rapid.SampledFrom([]string{meshtype.RecordFailed, meshtype.RecordSkipped, meshtype.RecordDispatched}).Draw(t, "status"),
				}, Exhausted: rapid.Bool().Draw(t, "exhausted"), UpdatedAt: time.Unix(int64(rapid.IntRange(1, 5).Draw(t, "at")), 0)}
				c.Exhausted = c.Exhausted && c.Status == meshtype.RecordFailed
				tally.Add(c)
				there[i] = c
			}
			var fresh view.Tally
			for _, c := range there {
				fresh.Add(c)
			}
			only := rapid.SampledFrom([]string{"", "a"}).Draw(t, "only")
			want := func(k *view.TallyKey) bool { return only == "" || k.Subscription == only }
			if got, counted := tally.Summaries(maps.Values(there), want), fresh.Summaries(maps.Values(there), want); !slices.Equal(got, counted) {
				t.Fatalf("%+v, counted: %+v", got, counted)
			}
		}
	})
}
