//go:build full

package cli

import (
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
)

func TestRepeatedListsAddUp(t *testing.T) {
	t.Parallel()
	o := operated(t)
	for _, name := range []string{"a", "b", "c", "d"} {
		event := meshtest.Event(name)
		event.Type = name
		event.AggregateType = name
		event.AggregateID = "1"
		o.Write(event)
	}
	for flags, want := range map[string]int{
		"--status pending --subscriber a --subscriber b,c":       3,
		"--status pending --type a --type b":                     2,
		"--status pending --aggregate-type a --aggregate-type b": 2,
		"--status exhausted --status pending":                    4,
		"--status pending --status failed":                       4,
	} {
		if got := answers[client.EventPage](o, exitOK, "events ls "+flags)[0].Items; len(got) != want {
			t.Errorf("events ls %s: got %d events, want %d", flags, len(got), want)
		}
		if got := answers[client.BatchPreview](o, exitOK, "events skip --dry-run "+flags)[0].Count; got != want {
			t.Errorf("events skip %s: counted %d, want %d", flags, got, want)
		}
	}
	o.expect(exitUsage, "", "use waiting", "events ls --status running --status pending")
}
