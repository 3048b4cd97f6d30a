//go:build full

package cli

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sys/unix"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestTraceTellsOnlyWhatBecameOfItsID(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	billing := mesh.Handle(mesh.RawRoute("billing", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.Attempt < 14 {
			return mesh.RetryAfter(time.Millisecond, errors.New("connection refused"))
		}
		return mesh.RetryAfter(time.Hour, errors.New("no tariff"))
	})
	billing.RetryFor = 23 * time.Hour
	o.Handle(billing, mesh.Handle(mesh.RawRoute("carrier", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if string(d.Data) == `"fixed"` {
			return nil
		}
		return mesh.Permanent(errors.New("no address"))
	}))
	first, second := meshtest.Event("billing"), meshtest.Event("carrier")
	first.AggregateID, second.AggregateID = "IMP-1", "IMP-2"
	written := o.Write(first, second)
	awaitScreen(t, "trace --timeline IMP-1", "IMP-1 is retrying at billing: no tariff", "2 failed attempts are not kept", "attempt 14 failed")
	awaitScreen(t, "events show "+written[0].Row.ID, "left out 2 failed attempts attempt 13,")
	if shown := awaitScreen(t, "trace IMP-2", "IMP-2 stopped at carrier: no address", "The request has other steps too"); strings.Contains(shown, "IMP-1") {
		t.Errorf("the trace of IMP-2 has IMP-1:\n%s", shown)
	}

	id := written[1].Row.ID
	if _, err := meshtest.Replace(t.Context(), operator.Operator{DB: o.Pool, Mesh: o.NewMesh()}, id, operator.Edit{Payload: []byte(`"fixed"`)}, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	awaitScreen(t, "trace --timeline "+id, id+" was handled everywhere", "handler carrier replaced", "handler carrier handled", "replaced by the edited copy")
	awaitScreen(t, "events summary --errors", "1 replaced")
}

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
