//go:build full

package cli

import (
	"context"
	"io"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sys/unix"

	"jetmesh/admin/client"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestTracePrintsTheTreeWithin100Columns(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	o.Handle(outbox.Handle(outbox.New(o.Pool), mesh.RawRoute("billing", mesh.AnyType), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
		e := meshtest.Event("mail")
		e.Type = "subscription.renewal.reminder.requested"
		e.AggregateID = d.ID
		_, err := outbox.New(nil).Write(ctx, tx, e)
		return err
	}))
	// With more than 200 events, the tree and the timeline both say what they leave out.
	events := make([]mesh.Event, 202)
	for i := range events {
		events[i] = meshtest.Event("nobody")
	}
	events[201].Consumer = "billing"
	first := o.Write(events...)[201].Row
	o.AwaitStatus(first.ID, outbox.StatusDispatched)

	ours, theirs := terminal(t)
	if err := unix.IoctlSetWinsize(int(theirs.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 100}); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer theirs.Close()
		runHere(t.Context(), t, []string{"trace", "--timeline", first.TraceID}, theirs, theirs)
	}()
	shown, _ := io.ReadAll(ours) // an error is the terminal's end
	piped := o.expect(exitOK, "  └ handler billing", "The tree is incomplete", "trace --tree "+first.ID)
	for _, want := range []string{"Request " + first.TraceID, "    └ subscription.renewal.reminder.requested", "      └ handler mail", "The tree is incomplete", "written: "} {
		if !strings.Contains(string(shown), want) {
			t.Errorf("the terminal lacks %q:\n%s", want, shown)
		}
	}
	for line := range strings.SplitSeq(strings.ReplaceAll(string(shown), "\r", "")+piped, "\n") {
		if n := utf8.RuneCountInString(line); n > 100 && len(strings.Fields(line)) > 1 { // a URL stays whole
			t.Errorf("a line has %d columns, want at most 100:\n%s", n, line)
		}
	}
	if trees := answers[client.TraceTree](o, exitOK, "trace --tree "+first.ID); len(trees) != 1 || len(trees[0].Nodes) < 5 {
		t.Errorf("got %+v as JSON, want one tree", trees)
	}
	if out := o.expect(exitOK, "TIME", "", "trace "+first.ID); strings.Contains(out, "Request") {
		t.Errorf("a pipe got the tree without --tree:\n%s", out)
	}
}
