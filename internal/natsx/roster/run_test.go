package roster

import (
	"testing"
	"time"
)

func TestRunsOfAKilledProcessExpire(t *testing.T) {
	t.Parallel()
	now := time.Now()
	runs := Runs([]Process{
		{Instance: "killed", SeenAt: now.Add(-HungReportTTL - time.Second), Running: []Run{{EventID: "a"}}},
		{Instance: "alive", SeenAt: now.Add(-HungReportInterval), Running: []Run{{EventID: "b"}}},
	}, now)
	if len(runs) != 1 || runs[0].EventID != "b" || runs[0].Instance != "alive" {
		t.Errorf("got %+v, want only the run of the live process", runs)
	}
}
