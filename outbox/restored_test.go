//go:build full

package outbox_test

import (
	"context"
	"errors"
	"os"
	osexec "os/exec"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/natstest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A restorable is a mesh on a Postgres server of its own.
type restorable struct {
	*meshtest.Env
	t      *testing.T
	server *meshtest.Postgres
	data   string
}

func newRestorable(t *testing.T) *restorable {
	t.Helper()
	server := meshtest.NewPostgres(t)
	_, nc := natstest.Start(t)
	env := meshtest.On(t, server.Pool, nc)
	effectTable(t, env)
	if err := outbox.Schema("billing").Migrate(t.Context(), connect(t, server.URL("postgres"))); err != nil {
		t.Fatal(err)
	}
	return &restorable{env, t, server, scan[string](t, env, `show data_directory`)}
}

// whileDown copies a folder while the server is down.
func (r *restorable) whileDown(stop func() error, from, to string) {
	r.t.Helper()
	if err := errors.Join(stop(), os.RemoveAll(to)); err != nil {
		r.t.Fatal(err)
	}
	if out, err := osexec.Command("cp", "-a", from, to).CombinedOutput(); err != nil {
		r.t.Fatalf("%v: %s", err, out)
	}
	if err := r.server.Restart(r.t.Context()); err != nil {
		r.t.Fatal(err)
	}
	r.Pool.Reset()
}

func (r *restorable) backUp()  { r.whileDown(r.server.Stop, r.data, r.data+".backup") }
func (r *restorable) restore() { r.whileDown(r.server.Kill, r.data+".backup", r.data) }

// publishAndStop leaves three events of each subscription in the stream, and no relay or handler running.
func (r *restorable) publishAndStop(subs ...mesh.Subscription) (ids []string) {
	r.t.Helper()
	_, stopHandlers := r.Handle(subs...)
	for _, sub := range subs {
		awaitAcked(r.t, r.Env, sub.Name, 0)
	}
	stopHandlers()
	for _, sub := range subs {
		three := events(sub.Name, 3)
		three[0].IdempotencyKey = ""
		for _, w := range r.Write(three...) {
			ids = append(ids, w.Row.ID)
		}
	}
	_, stop := r.Relay(outbox.RelayConfig{})
	r.AwaitCount(outbox.StatusDispatching, len(ids))
	stop()
	return ids
}

// handleAll runs handlers until they have acked everything.
func (r *restorable) handleAll(subs ...mesh.Subscription) {
	r.t.Helper()
	_, stop := r.Handle(subs...)
	for _, sub := range subs {
		awaitAcked(r.t, r.Env, sub.Name, 1)
	}
	stop()
}

// asReleased replaces the stored outcomes by those of a handler before 0.3, which have no header.
func (r *restorable) asReleased() {
	r.t.Helper()
	js := relayJetStream(r.t, r.NC)
	info, err := js.StreamInfo("MESH_OUTCOMES")
	if err != nil {
		r.t.Fatal(err)
	}
	for seq := info.State.FirstSeq; seq <= info.State.LastSeq; seq++ {
		msg, err := js.GetMsg("MESH_OUTCOMES", seq)
		if errors.Is(err, nats.ErrMsgNotFound) {
			continue
		}
		if err == nil {
			_, err = js.Publish(msg.Subject, msg.Data)
		}
		if err == nil {
			err = js.DeleteMsg("MESH_OUTCOMES", seq)
		}
		if err != nil {
			r.t.Fatal(err)
		}
	}
}

// settleAll runs a relay and handlers until all events are dispatched.
func (r *restorable) settleAll(subs ...mesh.Subscription) {
	r.t.Helper()
	_, stopHandlers := r.Handle(subs...)
	_, stop := r.Relay(outbox.RelayConfig{})
	r.AwaitCount(outbox.StatusDispatched, scan[int](r.t, r.Env, `select count(*) from mesh.outbox`))
	stop()
	stopHandlers()
}

func (r *restorable) requireEffects(ids []string) {
	r.t.Helper()
	for _, id := range ids {
		if n := effectsOf(r.t, r.Env, id); n != 1 {
			row, _ := r.Row(id)
			r.t.Errorf("an event of %s is %s with %d effects", row.Consumer, row.Status, n)
		}
	}
}

func (r *restorable) requireNoRepeats(consumers ...string) {
	r.t.Helper()
	const repeated = `select coalesce(string_agg(distinct consumer, ', '), '') from mesh.outbox where generation > 0 and consumer = any($1)`
	if again := scan[string](r.t, r.Env, repeated, consumers); again != "" {
		r.t.Errorf("events of %s were delivered again", again)
	}
}

func plainHandler(consumer string) mesh.Subscription {
	return mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
}

// No relay runs between the backup and its restore, so the WAL position gives no sign.
func TestOnceEffectsAfterAnUnnoticedRestoreAreHadAgain(t *testing.T) {
	t.Parallel()
	r := newRestorable(t)
	var ran runs
	ordered := outbox.OnceRaw(r.Pool, "ledger", mesh.AnyType, effect)
	ordered.Ordered = true
	local := []mesh.Subscription{
		ordered,
		outbox.OnceRaw(wrappedPool{r.Pool}, "orders", mesh.AnyType, effect),
		outbox.Schema("billing").OnceRaw(r.Pool, "bills", mesh.AnyType, effect),
		quick(outbox.OnceRaw(r.Pool, "retried", mesh.AnyType, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
			if ran.add(d.ID) == 1 {
				return errors.New("not yet")
			}
			return effect(ctx, tx, d)
		})),
	}
	elsewhere := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	effectTable(t, elsewhere)
	all := append(local, plainHandler("mail"), outbox.OnceRaw(elsewhere.Pool, "stock", mesh.AnyType, effect))
	ids := r.publishAndStop(all...)
	r.backUp()
	r.handleAll(all...)
	r.restore()
	r.settleAll(all...)
	r.requireEffects(ids[:3*len(local)])
	r.requireNoRepeats("mail", "stock")
}

// Their outcomes name no inbox. Earlier notes show that they use this one.
func TestOnceEffectsOfReleasedHandlersAfterAnUnnoticedRestoreAreHadAgain(t *testing.T) {
	t.Parallel()
	r := newRestorable(t)
	subs := []mesh.Subscription{outbox.OnceRaw(r.Pool, "orders", mesh.AnyType, effect), plainHandler("mail")}
	r.Write(meshtest.Event("orders"), meshtest.Event("mail"))
	r.settleAll(subs...)
	ids := r.publishAndStop(subs...)
	r.backUp()
	r.handleAll(subs...)
	r.asReleased()
	r.restore()
	r.settleAll(subs...)
	r.requireEffects(ids[:3])
	r.requireNoRepeats("mail")
}

// The relay may not read that inbox, so the handler gets its events again and finds its notes.
func TestUnreadableInboxOfAnotherSchemaDoesNotStopTheRelay(t *testing.T) {
	t.Parallel()
	r := newRestorable(t)
	bills := outbox.Schema("billing").OnceRaw(r.Pool, "bills", mesh.AnyType, effect)
	ids := r.publishAndStop(bills)
	r.handleAll(bills)
	exec(t, r.Env, `create role relay; grant usage on schema mesh to relay; grant all on all tables in schema mesh to relay; grant all on all sequences in schema mesh to relay`)
	r.server.StopAndStart(t)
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
	r.requireEffects(ids)
}

func TestRestartOfPostgresRepeatsNoHandler(t *testing.T) {
	t.Parallel()
	for name, released := range map[string]bool{"restart": false, "crash with released handlers": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRestorable(t)
			elsewhere := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
			effectTable(t, elsewhere)
			subs := []mesh.Subscription{
				outbox.OnceRaw(r.Pool, "orders", mesh.AnyType, effect), outbox.Schema("billing").OnceRaw(r.Pool, "bills", mesh.AnyType, effect),
				plainHandler("mail"), outbox.OnceRaw(elsewhere.Pool, "stock", mesh.AnyType, effect),
			}
			// Mail and stock have notes here from an earlier version of their handlers.
			r.Write(meshtest.Event("mail"), meshtest.Event("stock"))
			r.settleAll(outbox.OnceRaw(r.Pool, "mail", mesh.AnyType, effect), outbox.OnceRaw(r.Pool, "stock", mesh.AnyType, effect))
			if released {
				r.Write(meshtest.Event("mail"), meshtest.Event("stock"))
				r.settleAll(subs...)
			}
			r.publishAndStop(subs...)
			r.handleAll(subs...)
			if released {
				r.asReleased()
				r.server.KillAndStart(t)
			} else {
				r.server.StopAndStart(t)
			}
			r.Pool.Reset()
			r.settleAll(subs...)
			r.requireNoRepeats("orders", "bills", "mail", "stock")
		})
	}
}

// A plain handler leaves no note. Only the relay's last position shows that its effect is gone.
func TestRelayThatStopsAfterABackupNotesItsPosition(t *testing.T) {
	t.Parallel()
	r := newRestorable(t)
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
	backup := pgtest.Standby(t, r.server.Server) // a base backup, once it follows no more
	var backupData string
	if err := connect(t, backup.URL("postgres")).QueryRow(t.Context(), `show data_directory`).Scan(&backupData); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(backup.Stop(), os.Remove(backupData+"/standby.signal")); err != nil {
		t.Fatal(err)
	}
	stop()
	open()
	awaitAcked(t, r.Env, "mail", 1)
	r.whileDown(r.server.Kill, backupData, r.data)
	r.Relay(outbox.RelayConfig{})
	r.AwaitStatus(id, outbox.StatusDispatched)
	r.requireEffects([]string{id})
}
