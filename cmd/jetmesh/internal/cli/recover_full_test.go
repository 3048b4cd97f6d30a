//go:build full

package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/recovery"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/natstest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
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

func TestRecoverRepairsARestoredDump(t *testing.T) {
	t.Parallel()
	server := natstest.Child(t)
	nc := must(mesh.Connect(server.URL()))(t)
	t.Cleanup(nc.Close)
	shop := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc))
	shop.Relay(outbox.RelayConfig{})
	original := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	_, stopMail := shop.Handle(mesh.OnRaw("mail", mesh.AnyType, func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	// Billing answers each order with a mail.
	run := func(env *meshtest.Env) (stop func()) {
		_, stopRelay := env.Relay(outbox.RelayConfig{})
		_, stopHandlers := env.Handle(outbox.OnceRaw(env.Pool, "billing", mesh.AnyType, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
			mail := meshtest.Event("mail")
			mail.IdempotencyKey = "invoice:" + d.ID
			_, err := outbox.Write(ctx, tx, mail)
			return err
		}))
		return func() {
			stopHandlers()
			stopRelay()
		}
	}
	orders := 0
	order := func(n int) {
		defer run(original)()
		for range n {
			shop.Write(meshtest.Event("billing"))
		}
		orders += n
		original.AwaitCount(outbox.StatusDispatched, orders)
		shop.AwaitCount(outbox.StatusDispatched, orders)
	}
	on := func(env *meshtest.Env) string {
		return " --nats-url " + server.URL() + " --database-url " + env.Pool.Config().ConnString()
	}
	order(2)
	restored := meshtest.On(t, logicalCopy(t, shop.Pool, original.Pool), nc)
	order(3)
	shop.expect(exitOK, "Nothing to repair", "", "recover"+on(original))
	shop.expect(exitOK, "Nothing to repair", "--since is empty", "recover --since="+on(original))

	meshtest.Await(t, "the original's relay to be gone", func() bool {
		code, _, _ := runCommand(t, strings.Fields("recover --dry-run"+on(restored))...)
		return code == exitOK
	})
	plan := shop.expect(exitOK, "nothing was changed", "", "recover --dry-run"+on(restored))
	for _, word := range []string{"is a copy", "billing", recovery.Lost, "3 messages", "invoice:"} {
		if !strings.Contains(plan, word) {
			t.Errorf("the dry run lacks %q:\n%s", word, plan)
		}
	}
	shop.expect(exitUsage, "", "Is the original permanently gone", "recover"+on(restored))
	shop.expect(exitUsage, "", "These may get events twice: mail.", "recover"+on(restored))
	shop.expect(6, "Start or resume billing", "0 of 5 events handled", "recover --yes --wait 100s"+on(restored))
	shop.await("billing has lost the effects", "overview")
	shop.await("recoverDatabase", "audit -o json")
	shop.expect(1, "subscription.restored", "", "doctor"+on(shop.Env))
	expectNoAlarmForDueEvents(t, restored, on(restored))

	run(restored)
	restored.AwaitCount(outbox.StatusDispatched, orders)
	var result struct {
		Subscribers []recovery.Subscriber
		Vanished    recovery.Vanished
	}
	meshtest.Await(t, "the repair to end", func() bool {
		_, out, _ := runCommand(t, strings.Fields("recover -o json"+on(restored))...)
		return json.Unmarshal([]byte(out), &result) == nil && result.Subscribers[0].State == recovery.Repaired
	})
	if got := result.Subscribers[0]; got.Handled != orders {
		t.Errorf("got %+v, want %d events handled", got, orders)
	}
	if got := result.Vanished; got.Count != 0 || got.WrittenAgain != 3 {
		t.Errorf("got %+v, want the 3 lost mails to be written again", got)
	}
	shop.expect(6, "These get events twice: mail.", "", "recover"+on(restored))
	// With a transactional handler, mail would have dropped the repeats.
	stopMail()
	shop.Handle(outbox.OnceRaw(shop.Pool, "mail", mesh.AnyType, func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
	meshtest.Await(t, "the repair to be complete", func() bool {
		code, out, _ := runCommand(t, strings.Fields("recover"+on(restored))...)
		return code == exitOK && strings.Contains(out, "The repair is complete")
	})
	meshtest.Await(t, "the alarm to end", func() bool {
		_, out, _ := runCommand(t, "overview")
		return out != "" && !strings.Contains(out, "has lost the effects")
	})
}
