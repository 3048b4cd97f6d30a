//go:build full

package notify_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/notify"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/promtest"
	"jetmesh/mesh"
	"jetmesh/saga"
	"jetmesh/saga/command"
)

func TestOutageUnderRetryForIsReportedAndResolved(t *testing.T) {
	t.Parallel()
	env, ctx := meshtest.New(t), t.Context()
	m, hook, c := meshOn(t, env.NC), newReceiver(t, nil), new(clock)
	n, _ := start(t, notify.Config{Mesh: m, DB: env.Pool, HTTP: httpClient(t), ConsoleURL: console, Logger: env.Log}, c.drive)
	for _, source := range []string{notify.SourceCommandFailed, notify.SourceSagaDead} {
		create(t, n, notify.Rule{Source: source, Receivers: []notify.Receiver{formatted(hook, notify.FormatAlert)}})
	}
	var mended atomic.Bool
	bank := func() error {
		if mended.Load() {
			return nil
		}
		return bankClosed{}
	}

	// sell leaves a saga that is 6 minutes old and has failed one pass.
	sell := func(name string, retryFor time.Duration) *saga.Relay {
		x := must(saga.New(saga.Config{Pool: env.Pool, Service: name, Logger: env.Log, Relay: saga.RelayConfig{RetryFor: retryFor},
			Actions: saga.Actions{saga.Action[*saga.AggregateRoot, int, bool]{
				Code: "charge", Retry: saga.Retry{Tries: 1},
				Forward:    func(context.Context, saga.Key, *saga.AggregateRoot, int) (bool, error) { return true, nil },
				Compensate: func(context.Context, saga.Key, int, *bool) error { return bank() },
			}}}))
		sale := new(saga.AggregateRoot)
		sale.Require(900)
		_ = saga.Execute(ctx, x, saga.Work[*saga.AggregateRoot]{Name: name, Aggregate: sale,
			Save: func(context.Context, pgx.Tx, *saga.AggregateRoot) error { return errors.New("sold out") }})
		must(env.Pool.Exec(ctx, `update mesh.saga set created_at = now() - interval '6 min', due_at = now() where name = $1`, name))
		if stats := must(x.Relay().RunOnce(ctx)); stats.Failed != 1 {
			t.Fatalf("got %+v, want one failed pass", stats)
		}
		return x.Relay()
	}
	sell("released", mesh.Off)
	relay := sell("checkout", 0)
	contains(t, awaitAlert(t, n, c, hook, "The undo keeps failing for 1 saga of checkout"), "step checkout/charge: closed", "need no replay")
	promtest.Await(t, relay.Collector(), map[string]float64{"jetmesh_saga_failing": 1})

	x := command.NewExecutor(m, command.ExecutorConfig{RetryFor: 24 * time.Hour, Backoff: mesh.Backoff{Base: time.Millisecond, Cap: 50 * time.Millisecond}})
	x.Handle(command.OnRaw("bank", "refund", func(context.Context, command.Delivery[[]byte]) error { return bank() }))
	env.Run("executor", x.Run)
	must(command.Commands{Mesh: m}.Enqueue(ctx, command.Command{Consumer: "bank", Type: "refund", AggregateType: "order", AggregateID: "7", Payload: []byte(`{}`)}))
	contains(t, awaitAlert(t, n, c, hook, "Retrying 1 command that failed in bank"), "order 7: closed", "need no replay")

	mended.Store(true)
	must(env.Pool.Exec(ctx, `update mesh.saga set due_at = now() where name = 'checkout'`))
	must(relay.RunOnce(ctx))
	awaitAlert(t, n, c, hook, "Resolved: checkout no longer retries")
	awaitAlert(t, n, c, hook, "Resolved: bank no longer retries")
	if alerts := hook.alerts(); len(slices.CompactFunc(alerts, func(a, b notify.Alert) bool { return a.ID == b.ID })) != 4 {
		t.Errorf("got %+v, want no alert about the saga without RetryFor", hook.alerts())
	}
}
