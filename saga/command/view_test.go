//go:build full

package command_test

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

func TestViewListsAndSummarizes(t *testing.T) {
	t.Parallel()
	e := start(t)
	ctx := t.Context()
	v := command.NewView(e.m, e.log)
	if _, _, fresh, err := v.List(command.Filter{}, 50, ""); err != nil || !fresh.Stale || !fresh.AsOf.IsZero() {
		t.Errorf("before Run: got %+v, %v; want stale with a zero AsOf", fresh, err)
	}
	var ids []string
	add := func(status string, budget int) command.Command {
		c, _ := e.inState(status, budget)
		ids = append([]string{c.ID}, ids...)
		return c
	}
	add(command.StatusPending, 0)
	failed := add(command.StatusFailed, 0)
	exhausted := add(command.StatusFailed, mesh.NoRetries)
	skipped := add(command.StatusSkipped, 0)
	add(command.StatusSucceeded, 0)
	stop := e.run("view", v.Run)
	agree := func(what string, f command.Filter, want []string) {
		t.Helper()
		meshtest.Await(t, what, func() bool {
			_, _, fresh, err := v.List(f, 1, "")
			return err == nil && !fresh.Stale && slices.Equal(all(t, v, f, 2), want)
		})
	}
	agree("what was there", command.Filter{}, ids)
	add(command.StatusRunning, 0)
	agree("what came later", command.Filter{}, ids)
	stop()
	add(command.StatusPending, 0)
	_, m := e.mesh(mesh.Config{})
	v = command.NewView(m, e.log)
	changed := make(chan command.Command, 100)
	v.OnChange = func(c command.Command) { changed <- c }
	e.run("view", v.Run)
	agree("what came while nobody watched", command.Filter{}, ids)

	agree("those of a status", command.Filter{Status: command.StatusFailed}, []string{exhausted.ID, failed.ID})
	for _, f := range []command.Filter{{AggregateID: failed.AggregateID}, {TraceID: failed.TraceID}, {CreatedFrom: failed.CreatedAt, CreatedTo: failed.CreatedAt.Add(1)},
		{AggregateID: failed.AggregateID, Consumer: "payment", Type: "payment.refund", AggregateType: "order", Status: command.StatusFailed}} {
		agree("the one that matches", f, []string{failed.ID})
	}
	withKey := e.enqueue(keyed("refund-1"))
	ids = append([]string{withKey.ID}, ids...)
	agree("the one with a key", command.Filter{IdempotencyKey: "refund-1"}, []string{withKey.ID})
	if c := <-changed; c.ID != withKey.ID || c.Status != command.StatusPending {
		t.Errorf("OnChange got %+v, want pending command %s", c, withKey.ID)
	}
	for _, f := range []command.Filter{{Consumer: "x"}, {Type: "x"}, {AggregateType: "x"}, {IdempotencyKey: "x"}, {AggregateID: failed.AggregateID, Status: command.StatusPending}} {
		agree("none", f, nil)
	}
	if page, _, _, err := v.List(command.Filter{AggregateID: failed.AggregateID}, 50, ""); err != nil || page[0].ErrorCode != "operator" || page[0].Payload != nil {
		t.Errorf("List = %+v, %v; want the failed command without its payload", page, err)
	}

	groups, fresh := v.Summarize(command.Filter{})
	want := []command.Summary{
		{Consumer: "payment", Type: "payment.refund", AggregateType: "order", Status: command.StatusFailed, Total: 2, Retryable: 1, Exhausted: 1, LastUpdatedAt: exhausted.UpdatedAt},
		{Consumer: "payment", Type: "payment.refund", AggregateType: "order", Status: command.StatusSkipped, Total: 1, LastUpdatedAt: skipped.UpdatedAt},
	}
	if diff := cmp.Diff(want, groups); diff != "" || fresh.AsOf.IsZero() {
		t.Errorf("summary as of %v, want a time and no difference (-want +got):\n%s", fresh.AsOf, diff)
	}
	if _, _, err := e.Replay(ctx, failed.ID, command.Action{}); err != nil {
		t.Fatal(err)
	}
	agree("a change", command.Filter{Status: command.StatusFailed}, []string{exhausted.ID})
	if c := <-changed; c.ID != failed.ID || c.Status != command.StatusPending || len(changed) != 0 {
		t.Errorf("told of %+v and %d more", c, len(changed))
	}
	for _, limit := range []int{0, 201} {
		if _, _, _, err := v.List(command.Filter{}, limit, ""); !slices.Equal(fields(err), []string{"limit"}) {
			t.Errorf("got %v, want a FieldError for limit", err)
		}
	}
	if _, _, _, err := v.List(command.Filter{}, 1, "x"); !slices.Equal(fields(err), []string{"cursor"}) {
		t.Errorf("got %v, want a FieldError for cursor", err)
	}
}

// A bucket that is lost and made anew is read anew.
func TestViewFollowsABucketThatIsMadeAnew(t *testing.T) {
	t.Parallel()
	e := start(t)
	v := command.NewView(e.m, e.log.Level(5))
	e.run("view", v.Run)
	e.enqueue(refund())
	shows := func(n int) {
		t.Helper()
		meshtest.Await(t, "the view to agree", func() bool {
			page, _, fresh, err := v.List(command.Filter{}, 50, "")
			return err == nil && !fresh.Stale && len(page) == n
		})
	}
	shows(1)
	if err := e.m.JetStream().DeleteStream(t.Context(), "KV_mesh-commands"); err != nil {
		t.Fatal(err)
	}
	if err := engine.Of(e.m).Topology.ApplyTopology(t.Context(), meshtest.Topology); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		e.enqueue(refund())
	}
	shows(3)
}
