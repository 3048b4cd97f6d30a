//go:build full

package command_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// sized is an env whose bucket of commands has a size.
func sized(t *testing.T, bytes int64) *env {
	t.Helper()
	e := &env{t: t, url: natstest.Run(t, natsd.Config{}).URL(), log: meshtest.Logger(t)}
	e.nc, e.m = e.mesh(mesh.Config{})
	topology := meshtest.Topology
	topology.MaxCommandBytes = bytes
	if err := engine.Of(e.m).Topology.ApplyTopology(t.Context(), topology); err != nil {
		t.Fatal(err)
	}
	e.Commands = command.Commands{Mesh: e.m}
	return e
}

// A bucket that fills takes no new commands, and everything in it comes to its end. What has succeeded makes room then, and is known still.
func TestFullBucketFinishesItsCommandsAndMakesRoom(t *testing.T) {
	t.Parallel()
	const size = 1 << 20
	e := sized(t, size)
	payload := []byte(`"` + string(bytes.Repeat([]byte("x"), 2000)) + `"`)
	large := func(i int) command.Command {
		c := keyed(fmt.Sprintf("refund-%d", i))
		c.AggregateID = fmt.Sprintf("O-%d", i)
		c.Payload = payload
		c.TraceID = "0af7651916cd43dd8448eb211c80319c"
		return c
	}
	n := 0
	for ; ; n++ {
		_, err := e.Enqueue(t.Context(), large(n))
		if errors.Is(err, command.ErrFull) {
			break
		}
		if err != nil || n > size/2000 {
			t.Fatalf("command %d: got %v, want no error until the bucket refuses, within %d commands", n, err, size/2000)
		}
	}
	if used := e.used(); used < size*89/100 || used > size*92/100 {
		t.Errorf("refused at %d bytes of %d", used, size)
	}
	if again, err := e.Enqueue(t.Context(), large(0)); err != nil || !again.Existed {
		t.Errorf("one that exists: %+v, %v", again, err)
	}
	cfg := quick()
	cfg.SweepInterval = time.Hour // so that only the sweeper below trims
	e.execute(cfg, command.OnRaw("payment", "payment.refund", func(context.Context, command.Delivery[[]byte]) error { return nil }))
	v := command.NewView(e.m, e.log)
	e.run("view", v.Run)
	succeeded := func() (ids []string) { return all(t, v, command.Filter{Status: command.StatusSucceeded}, 200) }
	meshtest.Await(t, "all commands to succeed", func() bool { return len(succeeded()) == n })
	// They run side by side, and are trimmed in the order in which they ended.
	revisions := make([]uint64, n)
	for i := range revisions {
		var err error
		if _, revisions[i], err = e.Get(t.Context(), command.CommandID(fmt.Sprintf("refund-%d", i))); err != nil {
			t.Fatal(err)
		}
	}
	oldest, latest := slices.Index(revisions, slices.Min(revisions)), slices.Index(revisions, slices.Max(revisions))
	first := e.get(command.CommandID(large(oldest).IdempotencyKey))

	e.resize(1) // full, and nothing is trimmed yet
	full := e.used()
	e.run("sweeper", command.Sweeper{Mesh: e.m, Interval: 10 * time.Millisecond, Logger: e.log}.Run)
	meshtest.Await(t, "room", func() bool { return e.used() < full/2 })
	left := e.await(first.ID, "trimmed", func(c *command.Command) bool { return c.Digest != "" }) // others of its page may be faster
	if left.Payload != nil || left.Attempts != nil {
		t.Fatalf("the oldest is whole: %+v", left)
	}
	var known struct{ ID, Status string }
	if msg, err := e.bucket().GetLastMsgForSubject(t.Context(), "$KV.mesh-commands."+first.ID); err != nil || json.Unmarshal(msg.Data, &known) != nil || known.ID != first.ID || known.Status != command.StatusSucceeded {
		t.Errorf("the oldest is stored as %+v, %v", msg, err)
	} else if len(msg.Data) > 200 {
		t.Errorf("%d bytes are left: %s", len(msg.Data), msg.Data)
	}
	if last := e.get(command.CommandID(fmt.Sprintf("refund-%d", latest))); len(last.Payload) != len(payload) || len(last.Attempts) != 1 {
		t.Errorf("the latest is not whole any more: %+v", last)
	}
	if left.Status != first.Status || left.Consumer != first.Consumer || left.Type != first.Type || left.AggregateID != first.AggregateID ||
		!left.CreatedAt.Equal(first.CreatedAt) || left.ExpiresAt.Sub(first.ExpiresAt).Abs() > 2*time.Second {
		t.Errorf("%+v\nis left of %+v", left, first)
	}
	again, err := e.Enqueue(t.Context(), large(oldest))
	other := large(oldest)
	other.Payload = []byte("1")
	differs, otherErr := e.Enqueue(t.Context(), other)
	if err != nil || otherErr != nil || !again.Existed || again.Differs || !differs.Existed || !differs.Differs {
		t.Errorf("a repeat: %+v, %v; another one under its key: %+v, %v", again, err, differs, otherErr)
	}
	meshtest.Await(t, "the view to know the oldest by its key alone", func() bool {
		page, next, _, err := v.List(command.Filter{IdempotencyKey: first.IdempotencyKey}, 1, "")
		listed := succeeded()
		return err == nil && len(page) == 1 && next == "" && page[0].ID == first.ID && page[0].Status == first.Status && page[0].CreatedAt.Equal(first.CreatedAt) &&
			!slices.Contains(listed, first.ID) && len(listed) > 0 && len(listed) < n
	})
	if _, err := e.Enqueue(t.Context(), large(n)); err != nil {
		t.Errorf("a new one: %v", err)
	}
}

// docs/operating/sizing.md cites the reduced size that this test logs. The bounds leave room for a long host name.
func TestStoredSizeOfACommand(t *testing.T) {
	t.Parallel()
	e := sized(t, 1<<20)
	c := keyed("refund-O-1234567")
	c.AggregateID = "O-1234567"
	c.Payload = []byte(`{"order":"O-1234567","cents":1290}`)
	if _, err := e.Enqueue(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	e.execute(quick(), command.OnRaw("payment", "payment.refund", func(context.Context, command.Delivery[[]byte]) error { return nil }))
	id := command.CommandID(c.IdempotencyKey)
	e.await(id, "succeeded", func(c *command.Command) bool { return c.Status == command.StatusSucceeded })
	whole := e.used()
	e.resize(0.6)
	e.run("sweeper", command.Sweeper{Mesh: e.m, Interval: 10 * time.Millisecond, Logger: e.log}.Run)
	e.await(id, "trimmed", func(c *command.Command) bool { return c.Digest != "" })
	reduced := e.used()
	t.Logf("a finished command takes %d bytes, a reduced one %d", whole, reduced)
	if whole > 1500 || reduced > 400 {
		t.Errorf("got %d and %d bytes, want at most 1500 and 400", whole, reduced)
	}
}
