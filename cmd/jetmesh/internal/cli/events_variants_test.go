package cli

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestVariantsAreOperatedAndFailedReplaysAreNoSuccess(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	o.Handle(mesh.Handle(mesh.RawRoute("payouts", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		return mesh.Permanent(fmt.Errorf("bank: status %s", d.AggregateID))
	}))
	for _, status := range []string{"503", "503", "503", "422"} {
		e := meshtest.Event("payouts")
		e.AggregateID = status
		o.Write(e)
	}
	o.AwaitCount("failed", 4)
	o.expect(exitOK, "503=3,422=1", "--variant", "events summary --errors")
	o.expect(exitOK, "bank: status 422", "", "events summary --error-text 422")
	o.expect(exitOK, "bank: status 422", "", "events ls --error-text 422")
	o.expect(exitOK, "1 event would be skipped", "", "events skip --dry-run --variant 422")
	o.await("bank: status 422", "dead ls --variant 422")
	o.expect(exitUsage, "", "must not be empty", "events skip --yes --subscriber payouts --error-text", "")
	o.expect(exitUsage, "", "filter.variant", "events skip --yes --subscriber payouts --variant", "")

	// On a busy machine the command may end before the handlers.
	if out := o.expect(exitOK, "3 replayed, 0 refused, ", "", "events replay --yes --variant 503"); strings.Contains(out, "succeeded") {
		t.Errorf("every event failed again, and the command says %q", out)
	}
	id := answers[client.JobPage](o, exitOK, "jobs ls")[0].Items[0].Id
	o.await("all failed again", "jobs wait "+id)
	o.expect(exitOK, "bank: status 503", "", "jobs failed "+id)
	o.expect(exitOK, "3 events (variant 503)", "", "audit --since 1h")
}
