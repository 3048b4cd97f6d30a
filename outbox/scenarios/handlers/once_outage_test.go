//go:build full

package handlers

import (
	"context"
	"database/sql"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The handlers' database stops while each batch is running, and before the single event is written.
//
//test:slow
func TestOutageOfTheHandlersDatabaseCostsNoAttempt(t *testing.T) {
	t.Parallel()
	env, server := meshtest.New(t), meshtest.NewPostgres(t)
	theirs := meshtest.WithPool(t, server.Pool)
	fixture.EffectTable(t, theirs)
	var running atomic.Int64
	stopped := make(chan struct{})
	release := sync.OnceFunc(func() { close(stopped) })
	defer release()
	handle := func(ctx context.Context, tx anydriver.Conn, b mesh.Batch[int]) error {
		running.Add(1)
		<-stopped
		for i, d := range b {
			d.Fail(insertEffects(ctx, tx, b[i:i+1]))
		}
		return nil
	}
	subs := []mesh.Subscription{fixture.InFullBatches(3, outbox.HandleBatch(outbox.New(server.Pool), mesh.Route[int]{Consumer: "native", Type: mesh.AnyType}, func(ctx context.Context, tx pgx.Tx, b mesh.Batch[int]) error {
		return handle(ctx, anydriver.Pgx{DB: tx}, b)
	}))}
	for _, driver := range []string{"pgx", "pq"} {
		db := (&fixture.SQLDriver{Name: driver}).Open(t, server.URL("postgres"))
		subs = append(subs, fixture.InFullBatches(3, outbox.HandleBatch(outbox.NewSQL(db), mesh.Route[int]{Consumer: driver, Type: mesh.AnyType}, func(ctx context.Context, tx *sql.Tx, b mesh.Batch[int]) error {
			return handle(ctx, anydriver.SQL{DB: tx}, b)
		})))
	}
	single := outbox.Handle(outbox.New(server.Pool), mesh.RawRoute("single", mesh.AnyType), fixture.Effect)
	single.MaxAttempts = 1
	log, _, _ := handleLogged(env, append(subs, single)...)
	env.Relay(outbox.RelayConfig{})
	for _, consumer := range []string{"native", "pgx", "pq"} {
		events := fixture.CountedEvents(3)
		for i := range events {
			events[i].Consumer = consumer
		}
		env.Write(events...)
	}
	meshtest.Await(t, "the batches to run", func() bool { return running.Load() == 3 })
	if err := server.Stop(); err != nil {
		t.Fatal(err)
	}
	release()
	env.Write(meshtest.Event("single"))
	spent := func() int { return scan[int](t, env, `select sum(retry_count) from mesh.outbox`) }
	meshtest.Await(t, "a warning for each pool", func() bool {
		return strings.Count(log.String(), "Postgres is away") >= 3 || spent() > 0
	})
	if err := server.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the events to be handled", func() bool { return env.Count(outbox.StatusDispatched) == 10 || spent() > 0 })
	if n, effects := spent(), scan[int](t, theirs, `select count(*) from effect`); n != 0 || effects != 10 {
		t.Errorf("%d attempts were spent and %d events had an effect, want 0 and 10", n, effects)
	}
}

// A pool does not check a connection that was used a moment ago, so the note is the first to find it broken.
func TestConnectionThatBreaksBeforeTheHandlerCostsNoAttempt(t *testing.T) {
	t.Parallel()
	eachBatchWay(t, func(t *testing.T, env *meshtest.Env, once batchWay) {
		exec(t, env, `
			create sequence notes;
			create function break_first() returns trigger language plpgsql as $$ begin
				if nextval('notes') = 1 then perform pg_terminate_backend(pg_backend_pid()), pg_sleep(10); end if;
				return new;
			end $$;
			create trigger break_first before insert on mesh.inbox for each row execute function break_first()`)
		env.Handle(fixture.InFullBatches(1, once(insertEffects)))
		env.Relay(outbox.RelayConfig{})
		id := env.Write(fixture.CountedEvents(1)...)[0].Row.ID
		var row store.Row
		meshtest.Await(t, "the event to end", func() bool {
			row, _ = env.Row(id)
			return row.Status == outbox.StatusDispatched || row.RetryCount > 0
		})
		requireEffects(t, env, "0")
		if row.RetryCount != 0 || row.Attempt != 1 {
			t.Errorf("attempt %d ended the event after %d failures (%s), want 1 after 0", row.Attempt, row.RetryCount, row.ErrorMessage)
		}
	})
}

// A commit can hang, as when a synchronous replica is away. Retries then wait for its inbox note.
func TestHungCommitSpendsOneAttempt(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	fixture.Exec(t, env, `create function hang() returns trigger language plpgsql as 'begin perform pg_advisory_xact_lock(7); return null; end';
		create constraint trigger hang after insert on effect initially deferred for each row execute function hang()`)
	lock, err := env.Pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Rollback(context.Background())
	if _, err := lock.Exec(t.Context(), `select pg_advisory_xact_lock(7)`); err != nil {
		t.Fatal(err)
	}
	sub := outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("orders", mesh.AnyType), fixture.Effect)
	sub.Timeout = time.Second
	sub.MaxAttempts = 2
	log, _, _ := handleLogged(env, fixture.QuickRetries(sub))
	env.Relay(outbox.RelayConfig{})
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	meshtest.Await(t, "a retry to time out", func() bool { return log.Has("waited too long for its inbox note") || log.Has("is exhausted") })
	if log.Has("is exhausted") {
		t.Fatalf("the event is exhausted:\n%s", log)
	}
	if err := lock.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(id, outbox.StatusDispatched)
	if n := fixture.EffectsOf(t, env, id); n != 1 {
		t.Errorf("got %d effects, want 1", n)
	}
}
