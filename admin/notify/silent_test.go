//go:build full

package notify_test

import (
	"testing"
	"time"

	"jetmesh/admin/internal/notifyaccess"
	"jetmesh/admin/notify"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/upkeep"
	"jetmesh/outbox"
)

func TestSilentRelayAlertsUntilItsOutboxIsRetired(t *testing.T) {
	t.Parallel()
	for name, hasNotifier := range map[string]bool{"without an admin server": false, "with one that stops": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env, ctx := meshtest.New(t), t.Context()
			m, hook, c := meshOn(t, env.NC), newReceiver(t, nil), new(clock)
			_, stopRelay := env.Relay(outbox.RelayConfig{})
			var source string
			meshtest.Await(t, "the relay's durable", func() bool {
				readers, _ := meshaccess.Engine(m).Registry.OutcomeReaders(ctx)
				for _, r := range readers {
					source = r.Source
				}
				return source != ""
			})
			named := func(n *notify.Notifier) {
				notifyaccess.Private.NameOutboxes(n, func() map[string]string { return map[string]string{source: "billing", "other": "shop"} })
			}
			n, _ := start(t, notify.Config{Mesh: m, HTTP: httpClient(t), Logger: env.Log}, c.drive, named)
			create(t, n, notify.Rule{Source: notify.SourceRelayStalled, Receivers: []notify.Receiver{formatted(hook, notify.FormatAlert)}})
			want := "Its relay is silent"
			if hasNotifier {
				own, stop := start(t, notify.Config{Mesh: m, DB: env.Pool, HTTP: httpClient(t), Logger: env.Log}, c.drive, named)
				again(t, own.Survey)
				stop()
				want = "jetmesh"
			}
			stopRelay()
			contains(t, awaitAlert(t, n, c, hook, "are not being sent"), want, "Events in outbox billing ")

			meshtest.Await(t, "the durable to be deleted", func() bool {
				_, err := upkeep.ForgetOutbox(ctx, m, source, nil)
				return err == nil
			})
			c.skip(10 * time.Minute) // the outbox's findings are stale by now
			if err := notifyaccess.Private.ForgetOutbox(ctx, n, source); err != nil {
				t.Fatal(err)
			}
			awaitAlert(t, n, c, hook, "no longer wait for a relay")
		})
	}
}
