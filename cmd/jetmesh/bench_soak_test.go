//go:build soak

package main

import (
	"maps"
	"slices"
	"testing"
)

func TestSoakSlowBenchSubcommandsReportEveryFigure(t *testing.T) { reportEveryFigure(t, true) }

func TestSoakInterruptedSlowBenchSubcommandsLeaveNothingBehind(t *testing.T) {
	leaveNothingBehind(t, true)
}

func TestSoakBenchRunsChosenPhasesAtADistance(t *testing.T) {
	t.Parallel()
	got := runBench(t, "--phases", "write,bare_latency,once,once_batch,ordered,start,takeover,takeover_kill", "--events", "1000", "--seconds", "1", "--round-trip", "2ms", "--shared-buffers", "64")
	for _, key := range []string{"write_per_s", "plain_insert_per_s", "write_cost_ratio", "bare_latency_p50_ms", "bare_latency_p99_ms",
		"once_per_s", "once_batch_per_s", "ordered_per_s", "start_s", "takeover_s", "takeover_kill_s", "round_trip_ms"} {
		if v, ok := got[key].(float64); !ok || v <= 0 {
			t.Errorf("%s is %v, want a positive number", key, got[key])
		}
	}
	if got["relay_per_s"] != 0.0 || got["shared_buffers"] != "64MB" {
		t.Errorf("relay_per_s %v, shared_buffers %v", got["relay_per_s"], got["shared_buffers"])
	}
}

func TestSoakSteadyTakesHalfOfWhatItMeasures(t *testing.T) {
	t.Parallel()
	got := runBench(t, "steady", "--minutes", "0.05", "--interval", "1s", "--events", "1000")
	full, _ := got["full_load_per_s"].(float64)
	rate, _ := got["rate"].(float64)
	if full <= 0 || rate < 1 || rate > full/2+1 || rate < full/2-2 && rate > 1 {
		t.Errorf("%v events per second, of %v", rate, full)
	}
	parts, _ := got["parts"].([]any)
	if len(parts) != 3 {
		t.Fatalf("want 3 parts, got %v", got["parts"])
	}
	for i, part := range parts {
		part, _ := part.(map[string]any)
		keys := slices.Sorted(maps.Keys(part))
		want := []string{"backlog", "index_bytes_per_event", "p50_ms", "p99_ms", "part", "settled_per_s", "table_bytes_per_event"}
		if !slices.Equal(keys, want) || part["part"] != float64(i+1) {
			t.Errorf("part %d is %v", i+1, part)
		}
	}
	if last, _ := parts[2].(map[string]any); last["settled_per_s"] != got["last_per_s"] || last["p99_ms"] != got["last_p99_ms"] || last["backlog"] != got["last_backlog"] {
		t.Errorf("the last part is %v of %v", last, got)
	}
}
