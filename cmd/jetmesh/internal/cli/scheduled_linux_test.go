//go:build full

package cli

import (
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
)

func TestMoveToAPastTimeAsksOnATerminalAndIsAudited(t *testing.T) {
	t.Parallel()
	o := operated(t)
	e := meshtest.Event("mail")
	e.NotBefore = time.Date(2198, 1, 2, 0, 0, 0, 0, time.UTC)
	id := o.Write(e)[0].Row.ID

	p := atTerminal(t, "scheduled", "move", "--to", "2020-01-02", id)
	p.sees("2020-01-02T00:00:00Z has passed. Send at once? [y/N] ")
	p.types("\n")
	p.ends(exitFailure, "", "not confirmed, nothing was changed")
	atTerminal(t, "scheduled", "move", "--to", "2199-01-02", id).ends(exitOK, "", "")
	o.expect(exitOK, "is due now", "", "scheduled move --to 2020-01-02 "+id)
	o.expect(exitOK, "from 2198-01-02T00:00:00Z to 2199-01-02T00:00:00Z", "", "audit")
	atTerminal(t, "scheduled", "move", "--to", "0s", id).ends(exitOK, "", "")
}
