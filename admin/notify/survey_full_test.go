//go:build full

package notify_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"jetmesh/admin/notify"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestDatabasesShareAnIncidentAndAnUnreadableOneEndsNone(t *testing.T) {
	t.Parallel()
	first := meshtest.New(t)
	second := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), first.NC)
	m, hook, c := meshOn(t, first.NC), newReceiver(t, nil), new(clock)
	first.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("no mailbox for " + d.AggregateID))
	}))
	var notifiers []*notify.Notifier
	var stopSecond func()
	for i, env := range []*meshtest.Env{first, second} {
		env.Relay(outbox.RelayConfig{})
		events := make([]mesh.Event, []int{310, 1}[i]) // more different errors than a survey lists
		for j := range events {
			events[j] = meshtest.Event("mail")
			events[j].AggregateID = fmt.Sprintf("%c%c", 'a'+j/26, 'a'+j%26)
		}
		env.Write(events...)
		env.AwaitCount(outbox.StatusFailed, len(events))
		ids, err := operator.DefaultSchema.Sources(t.Context(), env.Pool)
		if err != nil {
			t.Fatal(err)
		}
		names := map[string]string{ids.Source: []string{"shop", "billing"}[i], "other": "logistics"}
		n, stop := start(t, notify.Config{Mesh: m, DB: env.Pool, HTTP: httpClient(t), Logger: env.Log}, c.drive, func(n *notify.Notifier) {
			n.NameOutboxes(func() map[string]string { return names })
		})
		notifiers = append(notifiers, n)
		stopSecond = stop
	}
	shop := second.Shop()
	shop.Sell(t.Context(), "checkout")
	meshtest.Await(t, "a dead saga", func() bool { return shop.Pass(t.Context()).Dead > 0 })
	n := notifiers[0]
	rule := notify.Rule{Source: notify.SourceAll, Consumer: "nobody", Receivers: []notify.Receiver{formatted(hook, notify.FormatAlert)}}
	create(t, n, rule) // makes both share their findings
	again(t, notifiers[1].Survey)
	again(t, n.Survey)
	rule.Consumer = ""
	create(t, n, rule)
	again(t, notifiers[1].Survey)
	contains(t, awaitAlert(t, n, c, hook, "311 events exhausted in mail"), "310 events of type order.created (outbox shop)", "no mailbox for",
		"outbox=shop", "--subscriber mail --outbox ")
	calm(t, m, notifiers...)

	stopSecond()
	contains(t, awaitAlert(t, n, c, hook, "are not being sent"), "No admin server can read")
	c.skip(3 * time.Hour)
	again(t, n.Survey)
	calm(t, m, n)
	if got := hook.alerts(); len(got) != 3 || slices.ContainsFunc(got, func(a notify.Alert) bool { return a.State != notify.AlertBegan }) {
		t.Errorf("want the beginnings of events, saga and outbox, got %+v", got)
	}
}

func TestHungSubscriptionIsReportedAfterSomeMinutes(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	hook, c := newReceiver(t, nil), new(clock)
	n, _ := start(t, notify.Config{Mesh: meshOn(t, env.NC), DB: env.Pool, HTTP: httpClient(t), ConsoleURL: console, Logger: env.Log}, c.drive)
	create(t, n, notify.Rule{Name: "on-call", Source: notify.SourceSubscriptionUnhealthy, Receivers: []notify.Receiver{formatted(hook, notify.FormatAlert)}})
	hanging, release := context.WithCancel(t.Context())
	defer release()
	sub := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { <-hanging.Done(); return nil })
	sub.Timeout = 50 * time.Millisecond
	env.Relay(outbox.RelayConfig{})
	env.Handle(sub)
	env.Write(meshtest.Event("mail"))
	contains(t, awaitAlert(t, n, c, hook, "mail needs attention"), "It hangs in process", "restart process", console+"/subscriptions/mail")
	if a := hook.alerts()[0]; a.At.Sub(a.Since) < 5*time.Minute {
		t.Errorf("the alert came %s after the problem", a.At.Sub(a.Since))
	}
	release()
	awaitAlert(t, n, c, hook, "Resolved: mail no longer needs attention")
}
