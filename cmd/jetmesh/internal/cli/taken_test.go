package cli

import (
	"testing"

	"jetmesh/cmd/jetmesh/internal/operate"
)

func TestEnqueueRefusesTheKeyOfAnotherAction(t *testing.T) {
	t.Parallel()
	o := operated(t)
	for _, noun := range []string{"events", "commands"} {
		enqueue := noun + " enqueue --subscriber refunds --key refund --payload 1 --aggregate-type order "
		first := answers[struct{ Record struct{ ID string } }](o, exitOK, enqueue+"--type refund --aggregate-id O-1")
		o.expect(exitOK, first[0].Record.ID, "", enqueue+"--type refund --aggregate-id O-1")
		o.expect(operate.ExitConflict, "", first[0].Record.ID+" of another aggregate", enqueue+"--type refund --aggregate-id O-2")
		o.expect(operate.ExitConflict, "", "a key of its own", enqueue+"--type charge --aggregate-id O-1")
	}
}
