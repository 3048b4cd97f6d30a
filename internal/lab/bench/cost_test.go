package bench

import "testing"

func TestMeshIsComparedWithTheBareLoops(t *testing.T) {
	r := Result{LatencyP50: 1.1, BareLatencyP50: 1, LatencyP99: 5, BareLatencyP99: 4, Costs: []Cost{
		{Phase: "relay", Postgres: 12, NATS: 24, Relay: 14, Handlers: 9, Total: 59},
		{Phase: "bare_relay", Postgres: 10, NATS: 24, Relay: 11, Handlers: 1, Total: 46},
		{Phase: "end_to_end", Total: 80}, {Phase: "bare_end_to_end", Total: 60},
	}}
	r.finish()
	want := CPUComparison{RelayCPU: 50, BareRelayCPU: 45, RelayOfBareByCPU: 0.9, EndToEndOfBareByCPU: 0.75}
	if r.CPUComparison != want || r.P50OfBare != 1.1 || r.P99OfBare != 1.25 {
		t.Errorf("got %+v and latency ratios %v, %v; want %+v and 1.1, 1.25", r.CPUComparison, r.P50OfBare, r.P99OfBare, want)
	}
}

func TestPhaseWithoutItsPartnerIsNotCompared(t *testing.T) {
	for _, phase := range []string{"relay", "bare_relay", "end_to_end", "bare_end_to_end"} {
		if got := compareCPU([]Cost{{Phase: phase, Relay: 14, Total: 14}}); got != (CPUComparison{}) {
			t.Errorf("%s alone gives %+v, want no figure", phase, got)
		}
	}
}
