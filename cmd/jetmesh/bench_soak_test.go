//go:build soak

package main

import "testing"

func TestSoakBenchRunsChosenPhasesAtADistance(t *testing.T) {
	t.Parallel()
	got := runBench(t, "--phases", "write,once,once_batch,ordered,start,takeover,takeover_kill", "--events", "1000", "--seconds", "1", "--round-trip", "2ms", "--shared-buffers", "64")
	for _, key := range []string{"write_per_s", "plain_insert_per_s", "write_cost_ratio",
		"once_per_s", "once_batch_per_s", "ordered_per_s", "start_s", "takeover_s", "takeover_kill_s", "round_trip_ms"} {
		if v, ok := got[key].(float64); !ok || v <= 0 {
			t.Errorf("%s is %v, want a positive number", key, got[key])
		}
	}
	if got["relay_per_s"] != 0.0 || got["shared_buffers"] != "64MB" {
		t.Errorf("relay_per_s %v, shared_buffers %v", got["relay_per_s"], got["shared_buffers"])
	}
}
