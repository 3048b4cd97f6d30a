//go:build full

package recovery

import (
	"context"
	"errors"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// No relay runs between the backup and its restore, so the WAL position gives no sign.
//
//test:slow
func TestOnceEffectsAfterAnUnnoticedRestoreAreHadAgain(t *testing.T) {
	t.Parallel()
	r := fixture.NewRestorable(t)
	var ran fixture.Runs
	ordered := outbox.Handle(outbox.New(r.Pool), mesh.RawRoute("ledger", mesh.AnyType), fixture.Effect)
	local := []mesh.Subscription{
		ordered,
		meshtest.Unordered(outbox.Handle(outbox.New(fixture.WrappedPool{Pool: r.Pool}), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect)),
		meshtest.Unordered(outbox.Handle(outbox.New(r.Pool).WithSchema("billing"), mesh.RawRoute("bills", mesh.AnyType), fixture.Effect)),
		meshtest.Unordered(fixture.QuickRetries(outbox.Handle(outbox.New(r.Pool), mesh.RawRoute("retried", mesh.AnyType), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
			if ran.Add(d.ID) == 1 {
				return errors.New("not yet")
			}
			return fixture.Effect(ctx, tx, d)
		}))),
	}
	elsewhere := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	fixture.EffectTable(t, elsewhere)
	all := append(local, fixture.PlainHandler("mail"), outbox.Handle(outbox.New(elsewhere.Pool), mesh.RawRoute("stock", mesh.AnyType), fixture.Effect))
	ids := r.PublishAndStop(all...)
	r.BackUp()
	r.HandleAll(all...)
	r.Restore()
	r.Handle(all...)
	r.Relay(outbox.RelayConfig{})
	r.AwaitCount(outbox.StatusDispatched, len(ids)-3) // all but the ordered subscriber's
	fixture.RecoverWhenAsked(t, r.Env, "ledger")
	r.AwaitCount(outbox.StatusDispatched, len(ids))
	r.RequireEffects(ids[:3*len(local)])
	r.RequireNoRepeats("mail", "stock")
}

// Their outcomes name no inbox. Earlier notes show that they use this one.
//
//test:slow
func TestEffectsWhoseOutcomesNameNoInboxAfterAnUnnoticedRestoreAreHadAgain(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t) // an ordered subscriber would wait for `jetmesh recover`
	r := fixture.NewRestorable(t)
	subs := []mesh.Subscription{outbox.Handle(outbox.New(r.Pool), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect), fixture.PlainHandler("mail")}
	r.Write(meshtest.Event("orders"), meshtest.Event("mail"))
	r.SettleAll(subs...)
	ids := r.PublishAndStop(subs...)
	r.BackUp()
	r.HandleAll(subs...)
	r.StripOutcomeHeaders()
	r.Restore()
	r.SettleAll(subs...)
	r.RequireEffects(ids[:3])
	r.RequireNoRepeats("mail")
}

// The relay may not read that inbox, so the handler gets its events again and finds its notes.
//
//test:slow
func TestUnreadableInboxOfAnotherSchemaDoesNotStopTheRelay(t *testing.T) {
	t.Parallel()
	r := fixture.NewRestorable(t)
	bills := outbox.Handle(outbox.New(r.Pool).WithSchema("billing"), mesh.RawRoute("bills", mesh.AnyType), fixture.Effect)
	ids := r.PublishAndStop(bills)
	r.HandleAll(bills)
	exec(t, r.Env, `create role relay; grant usage on schema mesh to relay; grant all on all tables in schema mesh to relay; grant all on all sequences in schema mesh to relay`)
	r.Server.StopAndStart(t)
	r.Pool.Reset()
	r.Handle(bills)
	restricted := *r.Env
	restricted.Pool = pgtest.Reopen(t, r.Pool, func(c *pgx.ConnConfig) { c.RuntimeParams["role"] = "relay" })
	restricted.Relay(outbox.RelayConfig{})
	for _, id := range ids {
		if row := r.AwaitStatus(id, outbox.StatusDispatched); row.Generation != 1 {
			t.Errorf("the event is in generation %d, want 1", row.Generation)
		}
	}
	r.RequireEffects(ids)
}

func TestRestartOfPostgresRepeatsNoHandler(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	for name, unnamed := range map[string]bool{"restart": false, "crash with unnamed inboxes": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := fixture.NewRestorable(t)
			elsewhere := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
			fixture.EffectTable(t, elsewhere)
			subs := []mesh.Subscription{
				outbox.Handle(outbox.New(r.Pool), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect), outbox.Handle(outbox.New(r.Pool).WithSchema("billing"), mesh.RawRoute("bills", mesh.AnyType), fixture.Effect),
				fixture.PlainHandler("mail"), outbox.Handle(outbox.New(elsewhere.Pool), mesh.RawRoute("stock", mesh.AnyType), fixture.Effect),
			}
			// Mail and stock have notes here from an earlier version of their handlers.
			r.Write(meshtest.Event("mail"), meshtest.Event("stock"))
			stock := outbox.Handle(outbox.New(r.Pool), mesh.RawRoute("stock", mesh.AnyType), fixture.Effect)
			stock.AnyDatabase = true
			subs[3].AnyDatabase = true
			r.SettleAll(outbox.Handle(outbox.New(r.Pool), mesh.RawRoute("mail", mesh.AnyType), fixture.Effect), stock)
			if unnamed {
				r.Write(meshtest.Event("mail"), meshtest.Event("stock"))
				r.SettleAll(subs...)
			}
			r.PublishAndStop(subs...)
			r.HandleAll(subs...)
			if unnamed {
				r.StripOutcomeHeaders()
				r.Server.KillAndStart(t)
			} else {
				r.Server.StopAndStart(t)
			}
			r.Pool.Reset()
			r.SettleAll(subs...)
			r.RequireNoRepeats("orders", "bills", "mail", "stock")
		})
	}
}

// A plain handler leaves no note. Only the relay's last position shows that its effect is gone.
//
//test:slow
func TestRelayThatStopsAfterABackupNotesItsPosition(t *testing.T) {
	t.Parallel()
	r := fixture.NewRestorable(t)
	gate := make(chan struct{})
	open := sync.OnceFunc(func() { close(gate) })
	defer open()
	mail := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
		<-gate
		_, err := r.Pool.Exec(ctx, `insert into effect values ($1, 'sent')`, d.ID)
		return err
	})
	r.Handle(mail)
	_, stop := r.Relay(outbox.RelayConfig{})
	id := r.Write(meshtest.Event("mail"))[0].Row.ID
	r.AwaitStatus(id, outbox.StatusDispatching)
	backup := pgtest.Standby(t, r.Server.Server) // a base backup, once it follows no more
	var backupData string
	if err := connect(t, backup.URL("postgres")).QueryRow(t.Context(), `show data_directory`).Scan(&backupData); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(backup.Stop(), os.Remove(backupData+"/standby.signal")); err != nil {
		t.Fatal(err)
	}
	stop()
	open()
	fixture.AwaitAcked(t, r.Env, "mail", 1)
	r.WhileDown(r.Server.Kill, backupData, r.Data)
	r.Relay(outbox.RelayConfig{})
	r.AwaitStatus(id, outbox.StatusDispatched)
	r.RequireEffects([]string{id})
}

// A relay makes copies and recurring events again, with their former ids, while it applies the outcomes from before the restore.
func TestLostSuccessDoesNotSettleARowThatIsMadeAgainMeanwhile(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := fixture.WithEffects(t)
	orders := outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect)
	requireNoError(t, engine.Of(env.NewMesh()).Place(t.Context(), meshtest.Unordered(orders)))
	written := env.Write(meshtest.Event("orders"), meshtest.Event("orders"))
	kept, lost := written[0].Row.ID, written[1].Row.ID
	_, stop := env.Relay(outbox.RelayConfig{})
	env.AwaitCount(outbox.StatusDispatching, 2)
	stop()
	_, stop = env.Handle(orders)
	fixture.AwaitAcked(t, env, "orders", 2)
	stop()

	// The lost row returns when the other is delivered again: after the inbox was asked, and before the outcomes apply.
	const columns = `id, consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id`
	exec(t, env, `create table lost as select * from mesh.outbox where id = '`+lost+`';
		delete from mesh.outbox where id in (select id from lost); delete from mesh.inbox; delete from effect;
		create function remake() returns trigger language plpgsql as $$ begin
			insert into mesh.outbox (`+columns+`) select `+columns+` from lost on conflict do nothing; return null; end $$;
		create trigger remake after update on mesh.outbox for each row when (new.generation > old.generation) execute function remake()`)
	meshtest.Await(t, "the allowance for clocks to pass", func() bool {
		return time.Since(fixture.EventsInfo(t, env.NC).State.LastTime) > clockskew.Processes
	})
	env.Handle(orders)
	env.Relay(outbox.RelayConfig{})
	env.AwaitCount(outbox.StatusDispatched, 2)
	expectEffects(t, env, []string{kept, lost}, 1)
}
