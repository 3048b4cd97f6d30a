package main

import (
	"testing"
	"time"
)

func TestRiverWithDefaultsIsNotTuned(t *testing.T) {
	flags := settings{river: riverSettings{workers: 2000, cooldown: 10 * time.Millisecond, poll: 20 * time.Millisecond, plans: "force_generic_plan"}}
	for item, want := range map[string]riverSettings{
		"river":               flags.river,
		"river@2ms":           {2000, 2 * time.Millisecond, 20 * time.Millisecond, "force_generic_plan"},
		"river3:4000@default": {100, 0, 0, "auto"},
	} {
		e, err := parseEntry(item, 20)
		got := e.apply(flags).river
		if err != nil || got != want {
			t.Errorf("%s: got %+v, error %v; want %+v", item, got, err, want)
		}
	}
}

func TestEntryRefusesASettingThatItsLibraryLacks(t *testing.T) {
	for _, item := range []string{"topic@default", "river@off", "floor@1ms", "saga@1ms", "dbos@default", "topic+zstd", "river+keys"} {
		if _, err := parseEntry(item, 20); err == nil {
			t.Errorf("%s: got no error", item)
		}
	}
}
