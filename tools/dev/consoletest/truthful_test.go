//go:build full

package consoletest

import (
	"context"
	"errors"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestListsShowAPauseBesideFailures(t *testing.T) {
	t.Parallel()
	s := serveTopics(t)
	s.env.AwaitCount(outbox.StatusFailed, 1)
	if _, err := engine.Of(s.env.NewMesh()).Registry.PauseSubscription(t.Context(), "mail", time.Now().Add(time.Hour), ""); err != nil {
		t.Fatal(err)
	}
	b := newTab(t, s.base, desk)
	b.open("/subscriptions")
	b.shows("tr", "failing, paused", "mail")
	b.open("/topics")
	b.shows("tr", "failing, paused", "order.placed")
	b.open("/map?type=order.placed")
	b.shows("tr", "1 exhausted, paused", "mail")
}

func TestMostSevereFailuresComeBeforeSkippedEvents(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	fail := func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.RetryAfter(time.Hour, errors.New("no answer"))
	}
	env.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), fail), mesh.Handle(mesh.RawRoute("stock", mesh.AnyType), fail))
	env.Relay(outbox.RelayConfig{})
	written := env.Write(meshtest.Event("mail"), meshtest.Event("mail"), meshtest.Event("stock"))
	env.AwaitCount(outbox.StatusFailed, 3)
	op := operator.Operator{DB: env.Pool, Mesh: env.NewMesh()}
	for _, w := range written[:2] {
		if _, err := op.Skip(t.Context(), w.Row.ID, operator.Action{}); err != nil {
			t.Fatal(err)
		}
	}
	b := newTab(t, serve(t, env).base, desk)
	b.open("/failures")
	b.shows("a.group", "in mail", "skipped")
	if first := eval[string](b, `document.querySelector('a.group .n').innerText.replace(/\s+/g, ' ')`); first != "1 retrying" {
		t.Errorf("the first group is %q, want the one that is retrying", first)
	}
}

func TestRebuildWarnsOfSkippedEventsBeforeItAsks(t *testing.T) {
	t.Parallel()
	b := newTab(t, serveTopics(t).base, desk)
	b.open("/topics/order.placed")
	b.press("Rebuild…")
	b.shows("dialog", "also runs the events that were skipped,", "correcting event,", "jetmesh erase")
}
