package notify_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"jetmesh/admin/notify"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
	hooks "jetmesh/webhook"
)

func formatted(r *receiver, format string) notify.Receiver {
	return notify.Receiver{Kind: notify.KindWebhook, Target: r.URL + "/hook", Format: format}
}

func (r *receiver) alerts() (list []notify.Alert) {
	for i := 0; r.body(i) != ""; i++ {
		var a notify.Alert
		must(0, json.Unmarshal([]byte(r.body(i)), &a))
		list = append(list, a)
	}
	return list
}

// awaitAlert surveys, a minute later each time, until an alert with that in its title has arrived.
func awaitAlert(t *testing.T, n *notify.Notifier, c *clock, r *receiver, title string) (text string) {
	t.Helper()
	meshtest.Await(t, "the alert "+title, func() bool {
		for _, a := range r.alerts() {
			if strings.Contains(a.Title, title) {
				text = a.Text()
				return true
			}
		}
		c.skip(time.Minute)
		_ = n.Survey(t.Context())
		return false
	})
	t.Log(text)
	return text
}

func TestEverythingThatNeedsAPersonIsReported(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env, ctx := meshtest.New(t), t.Context()
	m, hook, c := meshOn(t, env.NC), newReceiver(t, nil), new(clock)
	n, _ := start(t, notify.Config{Mesh: m, DB: env.Pool, HTTP: httpClient(t), ConsoleURL: console, Logger: env.Log}, c.drive)
	create(t, n, notify.Rule{Name: "on-call", Source: notify.SourceAll, Receivers: []notify.Receiver{formatted(hook, notify.FormatAlert)}})
	expect := func(title string, parts ...string) {
		t.Helper()
		contains(t, awaitAlert(t, n, c, hook, title), parts...)
	}

	id := env.Write(meshtest.Event("billing"))[0].Row.ID
	expect("are not being sent", "No active relay: 1 event")
	must(env.Pool.Exec(ctx, `update mesh.outbox set created_at = now() - interval '6 minutes'`))
	must(env.Pool.Exec(ctx, `update mesh.meta set lease_holder = 'stuck', lease_until = now() + interval '1 hour'`))
	late := newReceiver(t, nil)
	create(t, n, notify.Rule{Source: notify.SourceRelayStalled, Receivers: []notify.Receiver{formatted(late, notify.FormatAlert)}})
	contains(t, awaitAlert(t, n, c, late, "are not being sent"), "The relay is stuck")
	must(env.Pool.Exec(ctx, `update mesh.meta set lease_until = now()`))
	env.Relay(outbox.RelayConfig{})
	expect("no longer wait for a relay")

	expect("No process is running billing: 1 event", "no service handles")
	billing := mesh.Handle(mesh.RawRoute("billing", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
	_, stop := env.Handle(billing)
	env.AwaitStatus(id, outbox.StatusDispatched)
	expect("Resolved: events of billing no longer wait for a process")
	stop()
	env.Write(meshtest.Event("billing"), meshtest.Event("billing"))
	expect("No process is running billing: 2 events", console+"/subscriptions/billing")

	shop := env.Shop()
	shop.Sell(ctx, "checkout")
	meshtest.Await(t, "a dead saga", func() bool { return shop.Pass(ctx).Dead > 0 })
	expect("1 saga of checkout could not be undone", "step charge-card: the register is closed", "/sagas?name=checkout&outcome=dead")

	x := command.NewExecutor(m, command.ExecutorConfig{})
	x.Handle(command.OnRaw("bank", "refund", func(context.Context, command.Delivery[[]byte]) error { return mesh.Permanent(bankClosed{}) }))
	env.Run("executor", x.Run)
	must(command.Commands{Mesh: m}.Enqueue(ctx, command.Command{Consumer: "bank", Type: "refund", AggregateType: "order", AggregateID: "7", IdempotencyKey: "k", Payload: []byte(`{}`)}))
	expect("1 command exhausted in bank", "order 7: closed", "/commands?commandType=refund")

	e := must(endpoints.NewRegistry(m).Create(ctx, endpoints.Endpoint{Name: "warehouse", Settings: hooks.Endpoint{URL: hook.URL, Secrets: []hooks.Secret{{Value: "a secret of the tests"}}}}, "test"))
	tap := endpoints.SubscriptionOf(e.ID)
	must(engine.Documents{Mesh: m, Bucket: m.Names.FloorsBucket()}.Put(ctx, "endpoint."+tap+".default", must(json.Marshal(hooks.State{FailingSince: c.now()})), 0, 0))
	expect("Webhooks to endpoint warehouse are failing", console+"/webhooks/"+e.ID)
	must(hooks.NewStates(m).Disable(ctx, tap, "default", "operator", "they are moving"))
	expect("Resolved: webhooks to endpoint warehouse")
	atHook := exhausted("e0")
	atHook.Subscription = tap
	record(t, m, atHook)
	for line := range strings.Lines(awaitAlert(t, n, c, hook, "1 event exhausted in endpoint warehouse")) {
		if anyUUID.MatchString(line) && !strings.HasPrefix(line, "Console: ") {
			t.Errorf("an id outside of a link: %s", line)
		}
	}

	// The first failure of an event must not hide that it is given up later. This one is of an outbox without an admin server.
	r := failed("e1")
	r.NextRetryAt = time.Now().Add(time.Hour)
	record(t, m, r)
	calm(t, m, n)
	again(t, n.Survey)
	record(t, m, exhausted("e1"))
	expect("1 event exhausted in billing", "Order O-1: no stock")
}

func exhausted(id string) meshtype.Record {
	r := failed(id)
	r.RetryCount = r.MaxRetries
	r.Exhausted = true
	r.CreatedAt = time.Now()
	return r
}
