//go:build full

package notify_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/admin/notify"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestOutageWithinRetryForIsReportedAndSoIsItsEnd(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	hook, c := newReceiver(t, nil), new(clock)
	n, _ := start(t, notify.Config{Mesh: meshOn(t, env.NC), DB: env.Pool, HTTP: httpClient(t), Logger: env.Log}, c.drive)
	create(t, n, notify.Rule{Source: notify.SourceSubscriptionUnhealthy, Receivers: []notify.Receiver{formatted(hook, notify.FormatAlert)}})
	var up atomic.Bool
	failing := func(consumer string, attempts int) mesh.Subscription {
		sub := mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
			if up.Load() {
				return nil
			}
			return mesh.RetryAfter(time.Second, errors.New("no answer"))
		})
		sub.MaxAttempts = attempts
		sub.RetryFor = time.Hour
		sub.Unordered = consumer != "ledger"
		env.Write(meshtest.Event(consumer))
		return sub
	}
	env.Handle(failing("labels", 1), failing("ledger", 1), failing("mail", 1000))
	env.Relay(outbox.RelayConfig{})
	env.AwaitCount(outbox.StatusFailed, 3)
	for _, name := range []string{"labels", "ledger"} {
		contains(t, awaitAlert(t, n, c, hook, name+" needs attention"), "has been failing for", "need no replay")
	}
	up.Store(true)
	for _, name := range []string{"labels", "ledger"} {
		awaitAlert(t, n, c, hook, name+" no longer needs attention")
	}
	if all := hook.alerts(); len(all) != 4 {
		t.Errorf("got %+v, want no alert about mail, whose event had attempts left", all)
	}
}
