//go:build full

package mesh_test

import (
	"context"
	"errors"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/mesh"
)

// Whoever ends a subscription for good is told what is deleted with it, also of the time when it had another name or when it had ended already. Others
// keep theirs.
func TestForgottenSubscriptionLeavesNoFailures(t *testing.T) {
	t.Parallel()
	e := start(t)
	_, fail := script(mesh.Permanent(errBoom))
	p := e.handle(orders(fail), mesh.Handle(mesh.RawRoute("mail", ordered), fail))
	events := append(e.publishMany(2, "orders"), e.publishMany(1, "mail")...)
	for _, ev := range events {
		e.awaitFinal(ev.ID)
	}
	p.stop()
	m := e.mesh(mesh.Config{})
	rec, revision, err := engine.Of(m).Ledger.Record(t.Context(), "orders", events[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	rec.Generation = 1
	rec.Status = meshtype.RecordSkipped
	if err := engine.Of(m).Ledger.Decide(t.Context(), rec, revision); err != nil {
		t.Fatal(err)
	}
	if err := engine.Of(m).Registry.RenameSubscription(t.Context(), "orders", "sales", false); err != nil {
		t.Fatal(err)
	}
	view := engine.NewView(m)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); view.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-ended })
	known := func() (n int) {
		groups, fresh := view.GroupsBeside(meshtype.RecordFilter{}, []string{""})
		for _, g := range groups {
			n += g.Total
		}
		if fresh.Stale {
			return -1
		}
		return n
	}
	await(t, "the view to know all failures", func() bool { return known() == 3 })

	for i, c := range []struct {
		name      string
		o         meshtype.RemoveOptions
		want      meshtype.Ended
		err       error
		left      int // failures in the view
		inBuckets int // records and decisions
	}{
		{"orders", meshtype.RemoveOptions{Forget: true}, meshtype.Ended{}, nil, 3, 4}, // the old name
		{"sales", meshtype.RemoveOptions{Forget: true}, meshtype.Ended{Records: 2, DeadLetters: 2}, nil, 1, 1},
		{"sales", meshtype.RemoveOptions{Forget: true}, meshtype.Ended{}, mesh.ErrNoSubscription, 1, 1},
		{"mail", meshtype.RemoveOptions{}, meshtype.Ended{}, nil, 1, 1},
		{"mail", meshtype.RemoveOptions{Forget: true}, meshtype.Ended{Records: 1, DeadLetters: 1}, nil, 0, 0},
	} {
		done, err := engine.Of(m).Registry.EndSubscription(t.Context(), c.name, c.o)
		if done != c.want || !errors.Is(err, c.err) {
			t.Errorf("%d: %+v, %v, want %+v", i, done, err, c.want)
		}
		if c.want.Records > 0 {
			view.Forget(c.name)
		}
		var n int
		await(t, "the view to be fresh", func() bool { n = known(); return n >= 0 })
		if n != c.left {
			t.Errorf("%d: the view knows %d failures, want %d", i, n, c.left)
		}
		failures, err := e.js.Stream(t.Context(), "KV_"+e.FailuresBucket())
		if err != nil {
			t.Fatal(err)
		}
		if n := int(failures.CachedInfo().State.Msgs); n != c.inBuckets {
			t.Errorf("%d: %d keys are left, want %d", i, n, c.inBuckets)
		}
	}
	// What a process wrote after all that.
	e.putRecord(meshtype.Record{EventID: events[0].ID, Subscription: "sales", Status: meshtype.RecordFailed})
	if done, err := engine.Of(m).Registry.EndSubscription(t.Context(), "sales", meshtype.RemoveOptions{Forget: true}); done.Records != 1 || err != nil {
		t.Errorf("what came late: %+v, %v", done, err)
	}
	if n := len(e.deadLetters()); n != 0 {
		t.Errorf("%d dead letters are left", n)
	}
}
