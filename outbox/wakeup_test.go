//go:build full

package outbox_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// waysToWrite returns each way to commit one event, by name.
func waysToWrite(t *testing.T, pool *pgxpool.Pool) map[string]func() error {
	ctx, topic := t.Context(), mesh.Topic[int]{Type: "order.created", AggregateType: "order"}
	db := stdlib.OpenDBFromPool(pool)
	t.Cleanup(func() { db.Close() })
	inTx := func(ctx context.Context, tx pgx.Tx) error {
		_, err := outbox.New(nil).Write(ctx, tx, meshtest.Event("orders"))
		return err
	}
	bySQL := func(statement string) func() error {
		return func() error {
			_, err := pool.Exec(ctx, statement)
			return err
		}
	}
	return map[string]func() error{
		"Write": func() error { return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return inTx(ctx, tx) }) },
		"InTx":  func() error { return outbox.New(pool).InTx(ctx, inTx) },
		"Write of several": func() error {
			return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
				_, err := outbox.New(nil).Write(ctx, tx, meshtest.Event("orders"), meshtest.Event("orders"))
				return err
			})
		},
		"Publish": func() error {
			return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
				_, err := outbox.New(nil).Publish(ctx, tx, topic.New("O-1", 1))
				return err
			})
		},
		"Write with database/sql": func() error {
			tx, err := db.BeginTx(ctx, &sql.TxOptions{})
			if err != nil {
				return err
			}
			defer tx.Rollback()
			if _, err := outbox.NewSQL(nil).Write(ctx, tx, meshtest.Event("orders")); err != nil {
				return err
			}
			return tx.Commit()
		},
		"mesh.write":   bySQL(`select mesh.write('orders', 'order.created', 'order', 'O-1', '{}')`),
		"mesh.publish": bySQL(`select mesh.publish('order.created', 'order', 'O-1', '{}')`),
	}
}

// countWakeUps returns the number of notifications that the relay gets while do runs.
func countWakeUps(t *testing.T, pool *pgxpool.Pool, do func() error) (n int) {
	t.Helper()
	ctx := t.Context()
	listener, err := pgx.ConnectConfig(ctx, pool.Config().ConnConfig)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close(ctx)
	if _, err := listener.Exec(ctx, `listen mesh_outbox; listen done`); err != nil {
		t.Fatal(err)
	}
	if err := do(); err != nil {
		t.Fatal(err)
	}
	if _, err := pool.Exec(ctx, `notify done`); err != nil {
		t.Fatal(err)
	}
	for ; ; n++ {
		got, err := listener.WaitForNotification(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if got.Channel == "done" {
			return n
		}
	}
}

// Commits that notify take turns, so at 40 ms each they never exceed 25 a second. The relay's own commits stay fast here,
// so it must notice the queue.
//
//test:slow
func TestWritersWithSlowCommitsStopNotifying(t *testing.T) {
	t.Parallel()
	const writers, each = 16, 20
	_, nc := natstest.Start(t)
	env := meshtest.On(t, meshtest.NewPostgres(t).Pool, nc) // the lock belongs to the whole server
	fast := *env
	fast.Pool = pgtest.Reopen(t, env.Pool, func(c *pgx.ConnConfig) {
		c.RuntimeParams["synchronous_commit"], c.RuntimeParams["jetmesh.synchronous_commit"] = "off", "off"
	})
	fast.Relay(outbox.RelayConfig{})
	slow := pgtest.Reopen(t, env.Pool, func(c *pgx.ConnConfig) {
		c.RuntimeParams["commit_delay"] = "40000"
		c.RuntimeParams["commit_siblings"] = "0"
	})
	write := waysToWrite(t, slow)["Write"]
	meshtest.Await(t, "the relay to sleep", func() bool { return scan[bool](t, env, `select relay_asleep from mesh.meta`) })
	n := countWakeUps(t, env.Pool, func() error {
		var group errgroup.Group
		for range writers * each {
			group.Go(write)
		}
		return group.Wait()
	})
	if n > writers*each/2 {
		t.Errorf("%d of %d commits notified, want few", n, writers*each)
	}
	meshtest.Await(t, "the idle relay to sleep again", func() bool { return scan[bool](t, env, `select relay_asleep from mesh.meta`) })
}

// The relay times commits by its lease's renewals. If it counted their statement too, one event would be too many here.
//
//test:slow
func TestWritersKeepNotifyingWhileOnlyTheRenewalsStatementIsSlow(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	exec(t, env, `create table renewals (); create table silenced ();
		create function slow() returns trigger language plpgsql as 'begin perform pg_sleep(0.5); insert into public.renewals default values; return new; end';
		create trigger slow before update on mesh.meta for each row when (new.lease_until > old.lease_until) execute function slow();
		create function note() returns trigger language plpgsql as 'begin insert into public.silenced default values; return null; end';
		create trigger note after update on mesh.meta for each row when (old.relay_asleep and not new.relay_asleep) execute function note()`)
	var s fixture.Sink
	env.Handle(s.On("orders"))
	env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the relay to sleep after two renewals", func() bool {
		return scan[bool](t, env, `select relay_asleep and (select count(*) from renewals) >= 2 from mesh.meta`)
	})

	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)

	if scan[bool](t, env, `select exists (select from silenced)`) {
		t.Error("after one event, the relay told writers to stop notifying")
	}
}

func TestWritersNotifyOnlyARelayThatIsAlive(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]string{
		"as migrated":          `select`,
		"sequence reset":       `select setval('mesh.meta_copy', 10000)`,
		"sequence restarted":   `alter sequence mesh.meta_copy restart`,
		"schema not yet ahead": `drop sequence mesh.meta_copy`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for leaseLeft, want := range map[time.Duration]int{time.Hour: 1, 2900 * time.Millisecond: 0} {
				env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
				exec(t, env, fmt.Sprintf(`update mesh.meta set relay_asleep = true, lease_until = now() + interval '%d ms'; %s`, leaseLeft.Milliseconds(), change))
				for way, write := range waysToWrite(t, env.Pool) {
					if n := countWakeUps(t, env.Pool, write); n != want {
						t.Errorf("%s, with %s of the lease left: %d notifications, want %d", way, leaseLeft, n, want)
					}
				}
			}
		})
	}
}

// While a snapshot is open, meta gathers a version each second, and a read of it visits them all.
func TestWritersDoNotReadMeta(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	exec(t, env, `update mesh.meta set relay_asleep = true`)
	before := env.TableScans("meta")
	for way, write := range waysToWrite(t, env.Pool) {
		if err := write(); err != nil {
			t.Fatalf("%s: %v", way, err)
		}
	}
	if n := env.TableScans("meta") - before; n != 0 {
		t.Errorf("the writers read table meta %d times", n)
	}
}

func TestRelayBehindATransactionPoolerNeitherListensNorAsksForWakeUps(t *testing.T) {
	t.Parallel()
	direct, through, _ := fixture.Bounced(t, fixture.BouncerModes[0])
	exec(t, direct, `create table asked (); create function note() returns trigger language plpgsql as 'begin insert into public.asked default values; return null; end';
		create trigger note after update on mesh.meta for each row when (new.relay_asleep) execute function note()`)
	var s fixture.Sink
	through.Handle(s.On("orders"))
	_, stop := through.Relay(outbox.RelayConfig{PollInterval: 100 * time.Millisecond})
	through.AwaitStatus(through.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
	stop()
	if scan[bool](t, direct, `select exists (select from asked)`) {
		t.Error("the relay asked writers to notify, although it cannot listen")
	}
	for range fixture.BouncerSessions { // each open transaction holds another session
		tx, err := through.Pool.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer tx.Rollback(t.Context())
		var channels int
		if err := tx.QueryRow(t.Context(), `select count(*) from pg_listening_channels()`).Scan(&channels); err != nil || channels != 0 {
			t.Errorf("a pooled session listens on %d channels, %v", channels, err)
		}
	}
}

func TestOnlyMetaChangesWhatWritersRead(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	exec(t, env, `create table other (like mesh.meta including defaults);
		create trigger copy after insert on other for each row execute function mesh.copy_meta();
		insert into other (home, max_payload) values ('', 0)`)
	if limit := scan[int](t, env, `select max_payload from mesh.writer_state()`); limit != 1<<20 {
		t.Errorf("writers read a max_payload of %d, want that of meta", limit)
	}
}

func TestRelayBehindASessionPoolerListens(t *testing.T) {
	t.Parallel()
	direct := meshtest.New(t)
	pool, err := pgxpool.New(t.Context(), pgtest.BouncerInMode(t, direct.Pool.Config().ConnString(), "session", 20))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	through := *direct
	through.Pool = pool
	through.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the relay to ask for wake-ups", func() bool { return scan[bool](t, direct, `select relay_asleep from mesh.meta`) })
}

// Writers take a relay whose renewal is late for dead, so nothing tells it of their events.
func TestRelayPollsAfterALateRenewal(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		var s fixture.Sink
		env.Handle(s.On("orders"))
		env.Relay(outbox.RelayConfig{PollInterval: 10 * time.Minute})
		time.Sleep(10*fixture.LeaseTime/4 + 50*time.Millisecond) // the pauses between polls have grown, and the lease was just renewed
		var id string
		err := pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error {
			if _, err := tx.Exec(t.Context(), `select from mesh.meta for update`); err != nil {
				return err
			}
			time.Sleep(fixture.LeaseTime - 2900*time.Millisecond) // the lease has not quite ended
			if n := countWakeUps(t, env.Pool, func() error { id = env.Write(meshtest.Event("orders"))[0].Row.ID; return nil }); n != 0 {
				t.Errorf("the writer sent %d notifications, want none", n)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		renewed := time.Now()
		env.AwaitStatus(id, outbox.StatusDispatched)
		if waited := time.Since(renewed); waited > 2*time.Second {
			t.Errorf("the event waited %s of fake time after the renewal", waited)
		}
	})
}

// The relay falls asleep after the first write, and the second is a duplicate, which does not see that.
func TestInTxWakesARelayThatFellAsleepMeanwhile(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	listener, e := connect(t, env.Pool.Config().ConnString()), meshtest.Event("orders")
	if _, err := listener.Exec(t.Context(), `listen mesh_outbox`); err != nil {
		t.Fatal(err)
	}
	e.IdempotencyKey = "k"
	err := outbox.New(env.Pool).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) error {
		if _, err := outbox.New(nil).Write(t.Context(), tx, e); err != nil {
			return err
		}
		exec(t, env, `update mesh.meta set relay_asleep = true`)
		time.Sleep(outbox.AwakeFor)
		_, err := outbox.New(nil).Write(t.Context(), tx, e)
		return err
	})
	ctx, cancel := context.WithTimeout(t.Context(), meshtest.Patience)
	defer cancel()
	if _, missed := listener.WaitForNotification(ctx); err != nil || missed != nil {
		t.Fatal(err, missed)
	}
}
