//go:build full

package outbox_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func debounced(consumer, aggregate string, n int, d mesh.Debounce) mesh.Event {
	e := fixture.Tick.New(aggregate, n)
	e.Consumer = consumer
	e.Debounce = d
	return e
}

func TestDebounceDeliversTheLastOfABurst(t *testing.T) {
	t.Parallel()
	for _, consumer := range []string{"orders", ""} {
		t.Run("for "+consumer, func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			sub, got := ticks(fixture.Tick.Subscriber("orders", mesh.FromOldest))
			env.Handle(sub)
			env.Relay(outbox.RelayConfig{})
			hour, now := mesh.Debounce{Quiet: time.Hour}, mesh.Debounce{Quiet: time.Millisecond}
			first, err := fixture.SendWith(t.Context(), outbox.New(env.Pool), debounced(consumer, "1", 1, hour), debounced(consumer, "2", 20, hour), debounced(consumer, "1", 2, hour))
			if err != nil || first[0].Replaced || first[1].Replaced || !first[2].Replaced || first[2].Row.ID != first[0].Row.ID {
				t.Fatalf("%+v, %v", first, err)
			}
			id := first[0].Row.ID
			if got := scan[string](t, env, `select r->>'id' || (r->>'replaced') from mesh.debounce('1 h', '`+consumer+`', 'clock.ticked', 'clock', '1', '3') r`); got != id+"true" {
				t.Errorf("SQL returns %s, want %s replaced", got, id)
			}
			box := outbox.NewSQL(sqlOn(t, env))
			for n := 4; n <= 5; n++ { // the key is free again at once
				written, err := fixture.SendWith(t.Context(), box, debounced(consumer, "1", n, now))
				if err != nil {
					t.Fatal(err)
				}
				if d := fixture.Take(t, got); d.Data != n || written[0].Replaced != (n == 4) || (written[0].Row.ID == id) != (n == 4) {
					t.Errorf("write %d: got %d, %+v", n, d.Data, written)
				}
			}
			mixed, err := fixture.SendWith(t.Context(), box, debounced(consumer, "2", 21, hour), debounced(consumer, "2", 22, mesh.Debounce{}))
			if err != nil || !mixed[0].Replaced || fixture.Take(t, got).Data != 21 || fixture.Take(t, got).Data != 22 || mixed[1].Row.Status != outbox.StatusPending {
				t.Errorf("%+v, %v", mixed, err)
			}
		})
	}
}

func TestImportOfManyDebouncedEventsDelaysNoOtherSchedule(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		exec(t, env, `insert into mesh.topic_scheduled (id, not_before, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, debounce_key)
			select gen_random_uuid(), now(), 'product.changed', 'product', n, '1', 'application/json', n, n from generate_series(1, 5000) n`)
		importing, err := env.Pool.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer importing.Rollback(context.Background())
		if _, err := importing.Exec(t.Context(), `update mesh.topic_scheduled set payload = '2'`); err != nil {
			t.Fatal(err)
		}
		exec(t, env, `select mesh.debounce('1 ms', null, 'report.due', 'report', '1', '1')`)
		time.Sleep(time.Second)

		// On real time, each of the relay's steps takes long enough for the earliest locked events to be tried again.
		slow := env.Pool.Config()
		slow.PrepareConn = func(context.Context, *pgx.Conn) (bool, error) {
			time.Sleep(100 * time.Millisecond)
			return true, nil
		}
		meshtest.On(t, pgtest.Open(t, slow), env.NC).Relay(outbox.RelayConfig{})
		time.Sleep(15 * time.Second)
		if got := scan[string](t, env, `select coalesce(string_agg(event_type, ' '), '') from mesh.topic_event`); got != "report.due" {
			t.Errorf("the log has %q during the import", got)
		}
	})
}

// Each writer already waits for the row when the one before it commits, so the relay never finds it unlocked.
func TestKeyThatIsAlwaysLockedStillFires(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	sub, got := ticks(fixture.Tick.For("orders"))
	env.Handle(sub)
	write := func(n int) (tx pgx.Tx, done chan error) {
		tx, err := env.Pool.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = tx.Rollback(context.Background()) })
		done = make(chan error, 1)
		go func() {
			_, err := outbox.New(nil).Write(t.Context(), tx, debounced("orders", "1", n, mesh.Debounce{Quiet: time.Hour}))
			done <- err
		}()
		return tx, done
	}
	if _, err := fixture.SendWith(t.Context(), outbox.New(env.Pool), debounced("orders", "1", 1, mesh.Debounce{Quiet: time.Hour})); err != nil {
		t.Fatal(err)
	}
	exec(t, env, `update mesh.scheduled set not_before = now(), debounce_until = now()`)
	second, secondDone := write(2)
	if err := fixture.Take(t, secondDone); err != nil {
		t.Fatal(err)
	}
	_, thirdDone := write(3)
	meshtest.Await(t, "the third writer to wait", func() bool {
		return scan[bool](t, env, `select exists (select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock')`)
	})
	if err := second.Commit(t.Context()); err != nil || fixture.Take(t, thirdDone) != nil {
		t.Fatal(err)
	}
	env.Relay(outbox.RelayConfig{})
	if d := fixture.Take(t, got); d.Data != 2 {
		t.Errorf("got %d while the third writer is open, want 2", d.Data)
	}
}

func TestWrongDebounceWritesNothing(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	good := mesh.Debounce{Quiet: time.Second}
	for want, change := range map[string]func(*mesh.Event){
		"debounce.quiet":    func(e *mesh.Event) { e.Debounce = mesh.Debounce{Key: "k"} },
		"debounce.atMost":   func(e *mesh.Event) { e.Debounce.AtMost = time.Millisecond },
		"debounce.key":      func(e *mesh.Event) { e.Debounce.Key = "\x00" },
		"debounce excludes": func(e *mesh.Event) { e.IdempotencyKey = "k" },
		"payload takes":     func(e *mesh.Event) { e.Payload = []byte(strings.Repeat("1", 2<<20)) },
	} {
		e := debounced("orders", "2", 1, good)
		change(&e)
		err := outbox.New(env.Pool).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) error {
			if _, err := outbox.New(nil).Write(t.Context(), tx, debounced("orders", "1", 1, good), e); !strings.Contains(fmt.Sprint(err), want) || strings.Contains(err.Error(), "\n") {
				t.Errorf("got %.200v, want only %s", err, want)
			}
			return nil
		})
		if n := scan[int](t, env, `select count(*) from mesh.scheduled`); n != 0 || err != nil {
			t.Errorf("%s: %d events were written, %v", want, n, err)
		}
	}
	for _, args := range []string{`'0', 'orders', 'a', 'a', '1', '1'`, `'1 s', 'orders', 'a', 'a', '1', '{'`, `'1 h', null, 'a', 'a', '1', '1', at_most => '1 s'`} {
		if _, err := env.Pool.Exec(t.Context(), `select mesh.debounce(`+args+`)`); !strings.Contains(fmt.Sprint(err), pgerrcode.InvalidParameterValue) {
			t.Errorf("%s: %v", args, err)
		}
	}
}
