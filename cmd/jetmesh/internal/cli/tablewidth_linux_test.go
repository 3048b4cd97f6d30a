package cli

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/natstest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestTablesFitATerminalOf100Columns(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	o := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc))
	setVariable(t, "JETMESH_DATABASE_URL", o.Pool.Config().ConnString())
	setVariable(t, "JETMESH_NATS_URL", server.URL())
	long := strings.Repeat("the mail server refuses the message ", 5)
	o.Relay(outbox.RelayConfig{})
	o.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New(long)) }))
	ids := o.writeFailed(2)
	o.expect(exitOK, "", "", "events skip "+ids[1], "--reason", long)
	for _, line := range []string{"doctor", "config", "overview", "migrate status", "events ls", "events summary", "events summary --errors", "events show " + ids[0],
		"dead ls", "trace " + ids[0], "trace --tree " + ids[0], "subs ls", "subs show mail", "audit ls", "token ls", "commands ls", "sagas ls", "webhooks ls", "rules ls", "jobs ls"} {
		ours, theirs := terminal(t)
		if err := unix.IoctlSetWinsize(int(theirs.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 100}); err != nil {
			t.Fatal(err)
		}
		go func() {
			defer theirs.Close()
			runHere(t.Context(), t, strings.Fields(line), theirs, io.Discard)
		}()
		shown, _ := io.ReadAll(ours) // an error is the terminal's end
		if len(shown) == 0 {
			t.Errorf("jetmesh %s shows nothing", line)
		}
		for row := range strings.SplitSeq(string(shown), "\r\n") {
			if utf8.RuneCountInString(row) > 100 && len(strings.Fields(row)) > 1 { // a URL stays whole
				t.Errorf("jetmesh %s is too wide:\n%s", line, row)
			}
		}
	}
}
