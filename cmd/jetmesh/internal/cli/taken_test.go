package cli

import (
	"strings"
	"testing"

	"jetmesh/cmd/jetmesh/internal/operate"
)

func TestEnqueueRefusesTheKeyOfAnotherAction(t *testing.T) {
	t.Parallel()
	o := operated(t)
	for _, noun := range []string{"events", "commands"} {
		enqueue := noun + " enqueue --subscriber refunds --key refund --payload 1 --aggregate-type order "
		id := strings.Fields(o.expect(exitOK, " is ", "", enqueue+"--type refund --aggregate-id O-1"))[1]
		o.expect(exitOK, id, "", enqueue+"--type refund --aggregate-id O-1")
		o.expect(operate.ExitConflict, "", id+" of another aggregate", enqueue+"--type refund --aggregate-id O-2")
		o.expect(operate.ExitConflict, "", "a key of its own", enqueue+"--type charge --aggregate-id O-1")
	}
}
