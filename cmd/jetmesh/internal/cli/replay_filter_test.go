//go:build full

package cli

import (
	"context"
	"errors"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestReplayFilterWithoutStatusLeavesSkippedRecordsAlone(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	o := operated(t)
	_, stopRelay := o.Relay(outbox.RelayConfig{})
	o.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("no")) }))
	ids := o.writeFailed(3)
	stopRelay() // it would remove the dead letter of the skipped event
	o.expect(exitOK, "", "", "events skip "+ids[0])
	made := answers[client.CommandEnqueued](o, exitOK, "commands enqueue --subscriber mail --type undo --aggregate-type order --aggregate-id 1 --payload {}")[0]
	o.expect(exitOK, "", "", "commands skip "+made.Record.Id)
	o.await(made.Record.Id, "commands ls --status skipped")
	for line, want := range map[string]int{
		"events replay": 2, "events replay --status skipped": 1, "events replay --status failed,skipped": 3,
		"commands replay": 0, "commands replay --status skipped": 1,
	} {
		if got := answers[client.BatchPreview](o, exitOK, line+" --subscriber mail --dry-run")[0].Total; got != want {
			t.Errorf("%s takes %d, want %d", line, got, want)
		}
	}
	o.await(`"total": 2`, "dead replay --consumer mail --dry-run -o json")
	for _, line := range []string{"audit", "audit ls"} {
		o.await(made.Record.Id, line+" --actor ann --limit 100")
	}
}
