package operate

import (
	"errors"
	"io"
	"testing"

	"jetmesh/admin/client"
)

func TestAPipeGetsAlreadyHandledEventsAsRefusals(t *testing.T) {
	t.Parallel()
	job := client.Job{Id: "j", Kind: client.ReplayEvents, State: client.JobStateSucceeded, Total: 3, Replayed: 2, RefusedCount: 1, AlreadyHandled: 1}
	r := ReportOn(io.Discard, job)
	e, _ := errors.AsType[*Error](r.Err())
	if r.Outcome() != "partly refused" || r.Counts() != "2 replayed, 1 refused" || e == nil || e.Exit != ExitPartial {
		t.Errorf("a pipe gets %q, %q, %v", r.Outcome(), r.Counts(), e)
	}
}
