//go:build full

package admin_test

import (
	"context"
	"errors"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestCountsIncludeGroupsBeyondTheLists(t *testing.T) {
	t.Parallel()
	const n = operator.GroupsMost + 30
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("no template " + d.AggregateID))
	}))
	events := make([]mesh.Event, n)
	for i := range events {
		events[i] = meshtest.Event("mail")
		events[i].AggregateID = string([]rune{'g' + rune(i%20), 'g' + rune(i/20%20), 'g' + rune(i/400)}) // a fingerprint keeps words
	}
	env.Write(events...)
	env.AwaitCount(outbox.StatusFailed, n)

	s := serve(t, env)
	var o client.Overview
	meshtest.Await(t, "the overview to count every event", func() bool {
		o = as[client.Overview](s, s.token, "GET", "/overview", "", 200)
		return o.Counts != nil && o.Counts.All.Exhausted == n && o.Causes[0].Subscription == "mail"
	})
	if c := o.Causes[0]; o.Verdict != "1 problem needs attention." || c.Count != n || c.Exhausted != n || c.Fingerprint != "" || c.Command != "events ls --status failing --subscriber mail --type "+c.EventType {
		t.Errorf("got %q and %+v; want one problem with all %d events", o.Verdict, c, n)
	}
	if sum := o.Causes[0].OfType; len(o.Causes) != 1 || sum.Exhausted != n || sum.Groups <= operator.GroupsMost || o.Counts.Outbox.Exhausted != n {
		t.Errorf("%d causes, of the type %+v, of the outbox %+v", len(o.Causes), sum, o.Counts.Outbox)
	}
	if sub := as[client.Subscription](s, s.token, "GET", "/subscriptions/mail", "", 200); sub.Counts.Exhausted != n {
		t.Errorf("the subscription counts %+v; want Counts.Exhausted %v", sub.Counts, n)
	}
}
