package cli

import (
	"context"
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestTablesFitATerminalOf100Columns(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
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
		"dead ls", "trace " + ids[0], "trace --tree " + ids[0], "subs ls", "subs show mail", "audit ls", "token ls", "commands ls", "sagas ls", "webhooks ls", "rules ls", "jobs ls",
		"doctor --all", "trace --timeline " + ids[0], "sagas flows", "published ls", "scheduled ls", "recurring ls", "topics ls", "relays", "map", "map --types"} {
		_, shown := screenOf(t, line)
		if shown == "" {
			t.Errorf("jetmesh %s shows nothing", line)
		}
		for row := range strings.SplitSeq(shown, "\n") {
			if utf8.RuneCountInString(row) > 100 && len(strings.Fields(row)) > 1 && !strings.HasPrefix(row, "    jetmesh ") { // a URL or command stays whole
				t.Errorf("jetmesh %s is too wide:\n%s", line, row)
			}
		}
	}
	for line, records := range map[string]int{"events ls": 2, "subs ls": 2 /* with its service */, "audit ls --target " + ids[1]: 1, "token ls": 1} {
		_, shown := screenOf(t, line)
		if list, _, _ := strings.Cut(shown, "In every row"); strings.Count(list, "\n") != 1+records {
			t.Errorf("jetmesh %s: want a header and %d lines", line, records)
		}
	}

	_, brief := screenOf(t, "doctor --timeout 20s")
	_, all := screenOf(t, "doctor --timeout 20s --all")
	if !strings.HasPrefix(brief, "Doctor found ") || !strings.Contains(brief, "outbox.failed") || strings.Contains(brief, "postgres.version") || !strings.Contains(all, "postgres.version") {
		t.Error("want doctor's verdict and problems, and the passed checks only with --all")
	}

	setVariable(t, "TERM", "xterm")
	if _, shown := screenOf(t, "events ls"); !strings.Contains(shown, ids[0]+"  \x1b[31mexhausted\x1b[0m") {
		t.Error("an exhausted event is not red")
	}
	o.expect(exitOK, ids[0], "", "events ls") // it refuses escapes in a pipe
	setVariable(t, "NO_COLOR", "1")
	if _, shown := screenOf(t, "events ls"); strings.Contains(shown, "\x1b") {
		t.Error("there are colours in spite of NO_COLOR")
	}
}
