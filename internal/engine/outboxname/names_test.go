package outboxname

import (
	"maps"
	"testing"
	"time"
)

func TestOutboxesGetUniqueNames(t *testing.T) {
	entries, want := map[string]Entry{}, map[string]string{}
	for name, e := range map[string]Entry{
		"app":           {Source: "id-000002", Database: "app.mesh", Since: time.Unix(1, 0)},
		"app-000001":    {Source: "id-000001", Database: "app.mesh", Since: time.Unix(2, 0)},
		"app-000000":    {Source: "id-000000", Database: "app.mesh"}, // without a name
		"app.jobs":      {Source: "id-000003", Database: "app.jobs", Since: time.Unix(3, 0)},
		"shop":          {Source: "id-000004", Database: "postgres.mesh", Name: "shop", Since: time.Unix(9, 0)},
		"shop.mesh":     {Source: "id-000005", Database: "shop.mesh", Since: time.Unix(1, 0)},
		"outbox-000006": {Source: "id-000006"},
	} {
		entries[e.Source] = e
		want[e.Source] = name
	}
	if got := Unique(entries); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestOnlyAnOutboxThatWantsTheSameNameIsGuessedToBeASuccessor(t *testing.T) {
	names := map[string]string{"1": "billing", "2": "billing-2", "3": "shop", "4": "shop-eu", "5": "outbox-5", "6": "outbox-6"}
	for source, want := range map[string]bool{"1": true, "3": false, "5": false, "unlisted": false} {
		if got := GuessSuccessor(names, source); (got != "") != want {
			t.Errorf("outbox %s: got %q, want a guess: %v", source, got, want)
		}
	}
}
