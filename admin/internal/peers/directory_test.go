package peers

import (
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestOutboxThatNATSHasLostStaysListedForAMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d directory
		want := func(sources ...string) {
			t.Helper()
			if got := slices.Sorted(maps.Keys(d.entries())); !slices.Equal(got, sources) {
				t.Errorf("got the outboxes %q, want %q", got, sources)
			}
		}
		d.replace(documents{entries: map[string]entry{"back": {}, "retired": {}, "silent": {}}})
		d.replace(documents{entries: map[string]entry{}})
		want("back", "retired", "silent")
		d.apply(entryKey+"back", []byte(`{}`))
		d.apply(entryKey+"retired", nil)
		want("back", "silent")
		time.Sleep(announceGrace)
		want("back")
	})
}
