//go:build full

package notify_test

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/admin/notify"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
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
				readers, _ := engine.Of(m).Registry.OutcomeReaders(ctx)
				for _, r := range readers {
					source = r.Source
				}
				return source != ""
			})
			named := func(n *notify.Notifier) {
				n.NameOutboxes(func() map[string]string { return map[string]string{source: "billing", "other": "shop"} })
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
			if err := n.ForgetOutbox(ctx, source); err != nil {
				t.Fatal(err)
			}
			awaitAlert(t, n, c, hook, "no longer wait for a relay")
		})
	}
}

func TestAlertNamesALikelySuccessorAndEndsWithTheTakeover(t *testing.T) {
	t.Parallel()
	const old, successor = "00000000-0000-4000-8000-000000000001", "00000000-0000-4000-8000-000000000002"
	env := meshtest.New(t)
	m, hook, c := meshOn(t, env.NC), newReceiver(t, nil), new(clock)
	storeDurable := func(metadata map[string]string) {
		cfg := jetstream.ConsumerConfig{Durable: m.Names.OutcomesDurable(old), FilterSubject: m.Names.OutcomeSubject(old), Metadata: metadata}
		if _, err := m.JetStream().CreateOrUpdateConsumer(t.Context(), m.Names.OutcomesStream(), cfg); err != nil {
			t.Fatal(err)
		}
	}
	storeDurable(nil)
	n, _ := start(t, notify.Config{Mesh: m, HTTP: httpClient(t), Logger: env.Log}, c.drive, func(n *notify.Notifier) {
		n.NameOutboxes(func() map[string]string { return map[string]string{old: "billing", successor: "billing-000002"} })
	})
	create(t, n, notify.Rule{Source: notify.SourceRelayStalled, Receivers: []notify.Receiver{formatted(hook, notify.FormatAlert)}})
	contains(t, awaitAlert(t, n, c, hook, "are not being sent"), "created again, as outbox billing-000002", "outbox retire "+old)
	storeDurable(map[string]string{"mesh.successor": successor})
	awaitAlert(t, n, c, hook, "no longer wait for a relay")
}
