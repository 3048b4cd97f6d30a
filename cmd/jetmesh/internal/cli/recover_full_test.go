//go:build full

package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator/recovery"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
	"jetmesh/webhook"
)

// logicalCopy copies a database that nothing uses, as a dump and its restore would.
func logicalCopy(t *testing.T, beside, of *pgxpool.Pool) *pgxpool.Pool {
	name := of.Config().ConnConfig.Database
	meshtest.Await(t, "the database to be copied", func() bool {
		of.Reset()
		_, err := beside.Exec(t.Context(), fmt.Sprintf(`create database %s_copy template %[1]s`, name))
		return err == nil
	})
	t.Cleanup(func() { must(beside.Exec(context.Background(), `drop database `+name+`_copy with (force)`))(t) })
	return pgtest.Open(t, must(pgxpool.ParseConfig(strings.Replace(of.Config().ConnString(), name, name+"_copy", 1)))(t))
}

// expectNoAlarmForDueEvents checks that the due events of a database under repair, which wait on purpose, are no problem of their own.
func expectNoAlarmForDueEvents(t *testing.T, env *meshtest.Env, direct string) {
	t.Helper()
	must(env.Pool.Exec(t.Context(), `
		select mesh.publish('reminder.due', 'order', '1', '{}', not_before => now() + interval '1 hour');
		update mesh.topic_scheduled set not_before = now() - interval '1 hour'`))(t)
	o := operatedOn(t, env)
	o.await("has lost the effects", "overview")
	for _, line := range []string{"overview", "doctor" + direct} {
		_, out, _ := runCommand(t, strings.Fields(line)...)
		if said := strings.Join(strings.Fields(out), " "); strings.Contains(said, "no relay has moved") || strings.Contains(said, "published event waiting") {
			t.Errorf("%s blames the relay:\n%s", line, out)
		}
	}
	must(env.Pool.Exec(t.Context(), `delete from mesh.topic_scheduled`))(t)
}

// A restoreDrill is a mesh with a shop, beside which a test restores another database.
type restoreDrill struct {
	*operatedMesh
	natsURL string
}

func newRestoreDrill(t *testing.T) restoreDrill {
	t.Parallel()
	server := natstest.Child(t)
	nc := must(mesh.Connect(server.URL()))(t)
	t.Cleanup(nc.Close)
	return restoreDrill{operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)), server.URL()}
}

func (d restoreDrill) newDatabase() *meshtest.Env {
	return meshtest.On(d.t, pgtest.Pool(d.t, meshtest.Migrate), d.NC)
}

func (d restoreDrill) dumpOf(original *meshtest.Env) *meshtest.Env {
	return meshtest.On(d.t, logicalCopy(d.t, d.Pool, original.Pool), d.NC)
}

func (d restoreDrill) on(env *meshtest.Env) string {
	return " --nats-url " + d.natsURL + " --database-url " + env.Pool.Config().ConnString()
}

// awaitRecover runs recover until it succeeds and prints a text.
func (d restoreDrill) awaitRecover(text, flags string) {
	d.t.Helper()
	meshtest.Await(d.t, "recover to say "+text, func() bool {
		code, out, _ := runCommand(d.t, strings.Fields("recover"+flags)...)
		return code == exitOK && strings.Contains(out, text)
	})
}

func runService(env *meshtest.Env, subs ...mesh.Subscription) (stop func()) {
	_, stopRelay := env.Relay(outbox.RelayConfig{})
	_, stopHandlers := env.Handle(subs...)
	return func() {
		stopHandlers()
		stopRelay()
	}
}

// runBilling answers each order with a mail.
func runBilling(env *meshtest.Env) (stop func()) {
	return runService(env, outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("billing", mesh.AnyType), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
		mail := meshtest.Event("mail")
		mail.AggregateID = d.ID // or its copy would wait unsent behind the first one, while no router runs
		mail.IdempotencyKey = "invoice:" + d.ID
		_, err := outbox.New(nil).Write(ctx, tx, mail)
		return err
	}))
}

const billedOrders = 5

// restoreBilling returns a dump of billing that lacks the last three orders.
func (d restoreDrill) restoreBilling() (restored *meshtest.Env) {
	d.Relay(outbox.RelayConfig{})
	original := d.newDatabase()
	orders := 0
	orderUpTo := func(n int) {
		defer runBilling(original)()
		for ; orders < n; orders++ {
			d.Write(meshtest.Event("billing"))
		}
		original.AwaitCount(outbox.StatusDispatched, orders)
		d.AwaitCount(outbox.StatusDispatched, orders)
	}
	orderUpTo(billedOrders - 3)
	restored = d.dumpOf(original)
	orderUpTo(billedOrders)
	d.expect(exitOK, "Nothing to repair", "", "recover"+d.on(original))
	d.expect(exitOK, "Nothing to repair", "--since is empty", "recover --since="+d.on(original))
	d.awaitRecover("nothing was changed", " --dry-run"+d.on(restored)) // it fails until the original's relay is gone
	return restored
}

//test:slow
func TestRecoverRepairsARestoredDump(t *testing.T) {
	shop := newRestoreDrill(t)
	shop.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	restored := shop.restoreBilling()
	on := shop.on(restored)
	plan := shop.expect(exitOK, "nothing was changed", "", "recover --dry-run"+on)
	for _, word := range []string{"is a copy", "billing", recovery.Lost, "3 messages", "invoice:"} {
		if !strings.Contains(plan, word) {
			t.Errorf("the dry run lacks %q:\n%s", word, plan)
		}
	}
	shop.expect(exitUsage, "", "Is the original permanently gone", "recover"+on)
	shop.expect(exitUsage, "", "These may get events twice: mail.", "recover"+on)
	shop.expect(6, "Start or resume billing", "0 of 5 events handled", "recover --yes --wait 100s"+on)
	shop.await("billing has lost the effects", "overview")
	shop.await("recoverDatabase", "audit -o json")
	shop.expect(1, "subscription.restored", "", "doctor"+shop.on(shop.Env))
	expectNoAlarmForDueEvents(t, restored, on)

	runBilling(restored)
	restored.AwaitCount(outbox.StatusDispatched, billedOrders)
	var result struct {
		Subscribers []recovery.Subscriber
		Vanished    recovery.Vanished
	}
	meshtest.Await(t, "the repair to end", func() bool {
		_, out, _ := runCommand(t, strings.Fields("recover -o json"+on)...)
		return json.Unmarshal([]byte(out), &result) == nil && result.Subscribers[0].State == recovery.Repaired
	})
	if got := result.Subscribers[0]; got.Handled != billedOrders {
		t.Errorf("got %+v, want %d events handled", got, billedOrders)
	}
	if got := result.Vanished; got.Count != 0 || got.WrittenAgain != 3 {
		t.Errorf("got %+v, want the 3 lost mails to be written again", got)
	}
	shop.expect(6, "These get events twice: mail.", "", "recover"+on)
	meshtest.Await(t, "the alarm to end", func() bool {
		_, out, _ := runCommand(t, "overview")
		return out != "" && !strings.Contains(out, "has lost the effects")
	})
}

//test:slow
func TestRecoverIsCompleteIfTheReceiversDropRepeats(t *testing.T) {
	shop := newRestoreDrill(t)
	shop.Handle(outbox.Handle(outbox.New(shop.Pool), mesh.RawRoute("mail", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
	partner := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(partner.Close)
	endpoint := endpoints.Endpoint{Name: "partner", Consumers: []string{"mail"}, Settings: webhook.Endpoint{URL: partner.URL, Signing: new(false)}}
	registry := endpoints.NewRegistry(shop.NewMesh())
	endpoint = must(registry.Create(t.Context(), endpoint, "test"))(t)
	must(0, registry.Place(t.Context(), &endpoint))(t)
	restored := shop.restoreBilling()
	shop.expect(6, "Start or resume billing", "", "recover --yes --wait 100s"+shop.on(restored))
	runBilling(restored)
	restored.AwaitCount(outbox.StatusDispatched, billedOrders)
	meshtest.Await(t, "the repair to end", func() bool {
		_, out, _ := runCommand(t, strings.Fields("recover"+shop.on(restored))...)
		return strings.Contains(out, recovery.Repaired) && strings.Contains(out, "These get events twice: endpoint partner.")
	})
	shop.expect(exitOK, "The repair is complete", "", "recover"+shop.on(restored))
}

// The participant shares the flows' database, so only NATS still knows that it has refunded a charge at its gateway.
//
//test:slow
func TestRecoverRemindsAFlowOfItsUndo(t *testing.T) {
	shop := newRestoreDrill(t)
	charge := flow.Request[int, flow.None]{Consumer: "payments", Type: "charge"}
	refund := flow.Undo[int]{Consumer: "payments", Type: "refund"}
	def := flow.Definition[int]{Name: "order", Steps: []flow.Step[int]{flow.Ask(charge, func(n int) int { return n }).Undo(refund)}}
	run := func(env *meshtest.Env, answer error) (stop func()) {
		box := outbox.New(env.Pool)
		flows := flow.New(box, def).Subscription()
		flows.Concurrency = 1
		return runService(env, flows,
			flow.Handle(box, charge, func(context.Context, pgx.Tx, mesh.Delivery[int]) (flow.None, error) { return flow.None{}, answer }),
			flow.HandleUndoAlways(box, refund, func(context.Context, pgx.Tx, mesh.Delivery[int]) error { return nil }))
	}
	awaitEnd := func(env *meshtest.Env) (state string) {
		meshtest.Await(t, "the flow to end", func() bool {
			return env.Pool.QueryRow(t.Context(), `select state from mesh.flow where state in ('done', 'undone')`).Scan(&state) == nil
		})
		return state
	}
	original := shop.newDatabase()
	runner := flow.New(outbox.New(original.Pool), def)
	inTx := func(do func(ctx context.Context, tx pgx.Tx) error) { must(0, runner.Outbox.InTx(t.Context(), do))(t) }
	stop := run(original, flow.ErrReplyLater)
	inTx(func(ctx context.Context, tx pgx.Tx) error { return runner.Start(ctx, tx, "A", 1) })
	original.AwaitCount(outbox.StatusDispatched, 1)
	stop()
	restored := shop.dumpOf(original)
	stop = run(original, nil)
	inTx(func(ctx context.Context, tx pgx.Tx) error { return runner.Cancel(ctx, tx, "A", "too slow") })
	awaitEnd(original)
	original.AwaitCount(outbox.StatusDispatched, 3)
	stop()

	on := shop.on(restored)
	shop.awaitRecover("nothing was changed", " --dry-run"+on)
	for _, text := range []string{
		"have forgotten 1 undo that they had sent", "that they had sent to payments.", "started outside a handler does not come back",
		"can do its steps a second time", "cancel the requests that it still lists",
	} {
		shop.expect(exitUsage, "", text, "recover"+on) // before it asks
	}
	shop.expect(6, "that they had sent to payments.", "", "recover --yes"+on)
	// The restored participant learns from its gateway that the charge has succeeded.
	var caller flow.Caller
	must(0, restored.Pool.QueryRow(t.Context(), `select headers ->> 'flow-key', trace_id from mesh.outbox where event_type = 'charge'`).Scan(&caller.Key, &caller.TraceID))(t)
	caller.Consumer, caller.AggregateType, caller.AggregateID = "flow-order", "order", "A"
	box := outbox.New(restored.Pool)
	must(0, box.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error { return flow.Answer(ctx, box, tx, caller, flow.None{}) }))(t)
	run(restored, nil)
	if got := awaitEnd(restored); got != "undone" {
		t.Errorf("the flow is %s, although its charge was refunded", got)
	}
	shop.awaitRecover("", on)
	// If NATS went back too, nothing tells of the undos.
	shop.expect(exitOK, "its flow can now end as done", "", "recover --dry-run --since 1h"+on)
}
