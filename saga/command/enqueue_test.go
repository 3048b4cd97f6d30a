//go:build full

package command_test

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

func TestKnownKeyGivesBackTheExistingCommand(t *testing.T) {
	t.Parallel()
	e := start(t)
	first, err := e.Enqueue(t.Context(), keyed("refund-1"))
	if err != nil || first.Existed || first.Differs || first.Revision == 0 || first.Command.Status != command.StatusPending || first.Command.MaxRetries != 10 ||
		first.Command.ID != command.CommandID("refund-1") || first.Command.ContentType != mesh.DefaultContentType || string(first.Command.Payload) != `{"cents": 1200}` {
		t.Fatalf("Enqueue = %+v, %v; want a new pending command with the key's id, the payload and the defaults", first, err)
	}
	stored, revision, err := e.Get(t.Context(), first.Command.ID)
	if diff := cmp.Diff(first.Command, stored); diff != "" || revision != first.Revision || err != nil {
		t.Errorf("Get: revision %d, error %v; want the enqueued command at its revision (-enqueued +stored):\n%s", revision, err, diff)
	}
	again := first.Command
	for name, change := range map[string]func(*command.Command){
		"":        func(*command.Command) {},
		"payload": func(c *command.Command) { c.Payload = []byte(`{"cents":1200}`) }, "content type": func(c *command.Command) { c.ContentType = "text/plain" },
	} {
		c := command.Command{IdempotencyKey: "refund-1", Consumer: again.Consumer, Type: again.Type, AggregateType: again.AggregateType, AggregateID: again.AggregateID, Payload: again.Payload}
		change(&c)
		got, err := e.Enqueue(t.Context(), c)
		if err != nil || !got.Existed || got.Differs != (name != "") || got.Revision != revision {
			t.Errorf("with another %s: got %+v, %v; want the existing command at its revision, and Differs only after a change", name, got, err)
		}
		if diff := cmp.Diff(stored, got.Command); diff != "" {
			t.Errorf("with another %s, want the stored command (-want +got):\n%s", name, diff)
		}
	}
	// Also when it is done.
	if _, _, err := e.Succeed(t.Context(), stored.ID, command.Action{}); err != nil {
		t.Fatal(err)
	}
	if got := e.enqueue(first.Command); got.Status != command.StatusSucceeded {
		t.Errorf("after its end: %+v", got)
	}
	// Without a key each is one of its own, unless it has an id.
	one, two := e.enqueue(refund()), e.enqueue(refund())
	if one.ID == two.ID {
		t.Error("two commands without a key are one")
	}
	c := refund()
	c.ID, c.AggregateID = one.ID, one.AggregateID
	if got, err := e.Enqueue(t.Context(), c); err != nil || !got.Existed {
		t.Errorf("a known id: got %+v, %v; want Existed", got, err)
	}
}

//test:race
func TestEnqueuersThatMeetMakeOneCommand(t *testing.T) {
	t.Parallel()
	e := start(t)
	same := keyed("refund-1")
	var all sync.WaitGroup
	got := make([]command.Enqueued, 8)
	for i := range got {
		_, m := e.mesh(mesh.Config{})
		all.Go(func() {
			var err error
			if got[i], err = (command.Commands{Mesh: m}).Enqueue(t.Context(), same); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	made := 0
	for _, g := range got {
		if !g.Existed {
			made++
		}
		if g.Revision != got[0].Revision {
			t.Errorf("concurrent calls got the revisions %d and %d, want the same", g.Revision, got[0].Revision)
		}
	}
	if made != 1 {
		t.Errorf("%d calls created the command, want 1", made)
	}
}

// What is wrong is named, all at once, and nothing is stored.
func TestInvalidCommandIsRefused(t *testing.T) {
	t.Parallel()
	e := start(t)
	all := command.Command{ID: "x", Consumer: "a.b", Type: "a..b", IdempotencyKey: "no key", Payload: []byte("{"), MaxRetries: -2, TraceID: "no trace", Headers: map[string]string{"ce-id": "1"}}
	for name, c := range map[string]struct {
		cmd    command.Command
		fields []string
	}{
		"everything":     {all, []string{"id", "consumer", "commandType", "aggregateType", "aggregateId", "idempotencyKey", "traceId", "maxRetries", "headers.ce-id", "payload", "id"}},
		"another id":     {func() command.Command { c := keyed("k"); c.ID = command.CommandID("other"); return c }(), []string{"id"}},
		"an id of a key": {func() command.Command { c := refund(); c.ID = command.CommandID("k"); return c }(), []string{"id"}},
		"too large": {func() command.Command {
			c := refund()
			c.ContentType = "text/plain"
			c.Payload = bytes.Repeat([]byte("x"), 800<<10)
			return c
		}(), []string{"payload"}},
	} {
		_, err := e.Enqueue(t.Context(), c.cmd)
		if got := fields(err); !slices.Equal(got, c.fields) {
			t.Errorf("%s: invalid fields are %v (%v), want %v", name, got, err, c.fields)
		}
	}
	s, err := e.m.JetStream().Stream(t.Context(), "KV_mesh-commands")
	if err != nil || s.CachedInfo().State.LastSeq != 0 {
		t.Errorf("something was stored: %v", err)
	}
	large := refund()
	large.ContentType = "text/plain"
	large.Payload = bytes.Repeat([]byte("x"), 764<<10)
	id := e.enqueue(large).ID
	for range 3 { // its history fits in all the same
		if _, _, err := e.Fail(t.Context(), id, command.Action{ErrorMessage: strings.Repeat("e", 4000), Reason: strings.Repeat("r", 2000)}); err != nil {
			t.Fatal(err)
		}
	}
	if got := e.get(id); got.RetryCount != 3 || !bytes.Equal(got.Payload, large.Payload) {
		t.Errorf("got %d failures, want 3 and an unchanged payload", got.RetryCount)
	}
}

// The explicit trace id wins, then the context's, an OpenTelemetry span counts, else there is a new one.
func TestTraceOfACommand(t *testing.T) {
	t.Parallel()
	e := start(t)
	explicit := refund()
	explicit.TraceID = "mine"
	ctx := mesh.WithTraceID(t.Context(), "of-the-context")
	span := trace.ContextWithSpanContext(t.Context(), trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}, TraceFlags: 1}))
	for _, c := range []struct {
		ctx  func() (command.Enqueued, error)
		want string
	}{
		{func() (command.Enqueued, error) { return e.Enqueue(ctx, explicit) }, "mine"},
		{func() (command.Enqueued, error) { return e.Enqueue(ctx, refund()) }, "of-the-context"},
		{func() (command.Enqueued, error) { return e.Enqueue(span, refund()) }, trace.TraceID{1}.String()},
		{func() (command.Enqueued, error) {
			return e.Enqueue(mesh.WithTraceID(t.Context(), "not\nsafe"), refund())
		}, ""},
	} {
		got, err := c.ctx()
		if err != nil || c.want != "" && got.Command.TraceID != c.want || len(got.Command.TraceID) < 4 || strings.Contains(got.Command.TraceID, "\n") {
			t.Errorf("%q, want %q: %v", got.Command.TraceID, c.want, err)
		}
		if (got.Command.TraceParent != "") != (c.want == trace.TraceID{1}.String()) {
			t.Errorf("trace parent is %q, want one only when the trace id comes from a span", got.Command.TraceParent)
		}
	}
}

// Commands that are settled are forgotten after the retention, and their keys with them; those that are not settled never are,
// nor those that were skipped and are replayed.
func TestSettledCommandsAreForgotten(t *testing.T) {
	t.Parallel()
	faketime.Run(t, nil, func(t *testing.T) {
		e := start(t)
		e.Retention = time.Second
		ctx := t.Context()
		end := func(op operation) command.Command {
			c, _ := e.inState(command.StatusFailed, mesh.NoRetries)
			c, _, err := op.do(e.Commands, ctx, c.ID, command.Action{})
			if err != nil {
				t.Fatal(err)
			}
			return c
		}
		waiting := []command.Command{e.enqueue(refund()), end(operations[0]), end(operations[2])}
		v := command.NewView(e.m, e.log)
		e.run("view", v.Run)
		c := e.enqueue(keyed("refund-1"))
		gone := []command.Command{end(operations[1]), end(operations[4]), c}
		if _, _, err := e.Succeed(ctx, c.ID, command.Action{}); err != nil {
			t.Fatal(err)
		}
		back := end(operations[4])
		_, _, err := e.Replay(ctx, back.ID, command.Action{})
		for errors.Is(err, command.ErrNotFound) { // forgotten before it could be replayed
			back = end(operations[4])
			_, _, err = e.Replay(ctx, back.ID, command.Action{})
		}
		if err != nil {
			t.Fatal(err)
		}
		waiting = append(waiting, back)
		gone = append(gone, end(operations[1])) // after that one's former lifetime
		for _, c := range gone {
			meshtest.Await(t, "a settled command to be forgotten", func() bool { _, _, err := e.Get(ctx, c.ID); return err != nil })
		}
		if got, err := e.Enqueue(ctx, keyed("refund-1")); err != nil || got.Existed || got.Command.Status != command.StatusPending {
			t.Errorf("a new command under an old key: %+v, %v", got, err)
		}
		// What had the same lifetime, and is not settled any more, is still there.
		for _, c := range waiting {
			if got := e.get(c.ID); got.Status == command.StatusSucceeded || !got.ExpiresAt.IsZero() {
				t.Errorf("got %+v, want an unsettled command without an expiry", got)
			}
		}
		meshtest.Await(t, "the view to have forgotten them too", func() bool {
			page, _, fresh, err := v.List(command.Filter{}, 200, "")
			return err == nil && !fresh.Stale && len(page) == len(waiting)+1
		})
	})
}
