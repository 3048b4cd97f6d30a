//go:build full

package outboxtest_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga"
	"jetmesh/saga/sagatest"
)

// commitAs returns the error of fn, and commits all the same: a refusal must leave the transaction usable.
func commitAs(t *testing.T, env *outboxtest.Env, tenant string, fn func(context.Context, pgx.Tx) error) (err error) {
	t.Helper()
	must(t, env.Outbox.InTx(requestOf(t, tenant), func(ctx context.Context, tx pgx.Tx) error {
		err = fn(ctx, tx)
		return nil
	}))
	return err
}

func TestTenantsShareNoWorkID(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	x := sagatest.New(t, env, saga.Config{}).Executor
	for _, c := range []struct{ tenant, id, run, want string }{
		{"acme", "1", "a", "a"}, {"bolt", "1", "b", "b"}, {"acme", "1", "c", "a"}, {"bolt", "1", "d", "b"},
		{"", "1", "e", "e"}, {"acme", "1", "f", "a"},
		{"", "2", "g", "g"}, {"acme", "2", "h", "g"}, // as if the first ran before the service named tenants
	} {
		var got string
		must(t, saga.Execute(requestOf(t, c.tenant), x, saga.Work[*notebook]{
			ID: c.id, Request: "ada", Result: &got, Aggregate: new(notebook),
			Save: func(context.Context, pgx.Tx, *notebook) error { got = c.run; return nil },
		}))
		if got != c.want {
			t.Errorf("%+v: got the result %q", c, got)
		}
	}
}

func TestKeyOfAnotherTenantIsTaken(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	box := env.Outbox
	for key, notBefore := range map[string]time.Time{"now": {}, "later": time.Now().Add(time.Hour)} {
		for _, e := range []mesh.Event{numbers("reader").New("23", 0), counted.New("23", 0)} {
			e.IdempotencyKey, e.NotBefore = key, notBefore
			write := box.Write
			if e.Consumer == "" {
				write = box.Publish
			}
			as := func(tenant string) error {
				return commitAs(t, env, tenant, func(ctx context.Context, tx pgx.Tx) error {
					_, err := write(ctx, tx, e)
					return err
				})
			}
			must(t, errors.Join(as("acme"), as("acme"), as("")))
			if err := as("bolt"); !errors.As(err, new(*outbox.TakenError)) || !strings.Contains(err.Error(), "put the tenant into the key") {
				t.Errorf("key %s for consumer %q: got %v", key, e.Consumer, err)
			}
		}
	}
}

func TestTenantChangesOnlyItsScheduledEvents(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	box := env.Outbox
	for _, e := range []mesh.Event{numbers("reader").New("23", 0), counted.New("23", 0)} {
		e.IdempotencyKey, e.NotBefore = "due:23", time.Now().Add(time.Hour)
		write := box.Write
		if e.Consumer == "" {
			write = box.Publish
		}
		move := func(ctx context.Context, tx pgx.Tx) error { return box.Reschedule(ctx, tx, "due:23", e.NotBefore) }
		cancel := func(ctx context.Context, tx pgx.Tx) error { return box.Cancel(ctx, tx, "due:23") }
		must(t, commitAs(t, env, "acme", func(ctx context.Context, tx pgx.Tx) error {
			_, err := write(ctx, tx, e)
			return err
		}))
		for _, err := range []error{commitAs(t, env, "bolt", move), commitAs(t, env, "bolt", cancel)} {
			if errors.Is(err, outbox.ErrNotScheduled) || !errors.As(err, new(*mesh.FieldError)) {
				t.Errorf("consumer %q: another tenant got %v", e.Consumer, err)
			}
		}
		must(t, commitAs(t, env, "", move))
		must(t, commitAs(t, env, "acme", cancel))
		if err := commitAs(t, env, "acme", cancel); !errors.Is(err, outbox.ErrNotScheduled) {
			t.Errorf("consumer %q: a second cancel got %v", e.Consumer, err)
		}
	}
}

func TestTenantChangesOnlyItsSchedules(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	box := env.Outbox
	set := func(ctx context.Context, tx pgx.Tx) error {
		return box.SetRecurring(ctx, tx, outbox.Recurring{Name: "invoice", Cron: "0 6 1 * *", Event: counted.New("1", 0)})
	}
	removed := false
	remove := func(ctx context.Context, tx pgx.Tx) (err error) {
		removed, err = box.RemoveRecurring(ctx, tx, "invoice")
		return err
	}
	for _, remover := range []string{"acme", ""} {
		must(t, errors.Join(commitAs(t, env, "acme", set), commitAs(t, env, "acme", set)))
		for _, err := range []error{commitAs(t, env, "bolt", set), commitAs(t, env, "", set), commitAs(t, env, "bolt", remove)} {
			if !errors.As(err, new(*mesh.FieldError)) || !strings.Contains(err.Error(), "put the tenant into the name") {
				t.Errorf("another tenant got %v", err)
			}
		}
		must(t, commitAs(t, env, remover, remove))
		if !removed {
			t.Errorf("%q found no schedule to remove", remover)
		}
	}
}

func TestSQLRefusesTheKeyOfAnotherTenant(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	for _, call := range []string{
		`write('reader', 'a', 'a', '1', '1', idempotency_key => 'now'`,
		`schedule(now() + '1 h', 'reader', 'a', 'a', '1', '1', idempotency_key => 'later'`,
		`publish('a', 'a', '1', '1', idempotency_key => 'now'`,
		`publish('a', 'a', '1', '1', idempotency_key => 'later', not_before => now() + '1 h'`,
		`recur('invoice', 'reader', 'a', 'a', '1', '1', every => '1 h'`,
	} {
		as := func(tenant string) error {
			return env.Outbox.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
				_, err := tx.Exec(ctx, `select mesh.`+call+`, headers => jsonb_build_object('tenant', $1::text))`, tenant)
				return err
			})
		}
		must(t, errors.Join(as("acme"), as("acme")))
		if err := as("bolt"); err == nil || !strings.Contains(err.Error(), "put the tenant into the") {
			t.Errorf("%s: got %v", call, err)
		}
		must(t, as(""))
	}
}

func TestKeyOfAnotherTenantsErasedEventIsTaken(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	write := func(tenant string) error {
		e := numbers("reader").New(tenant+"-20", 0)
		e.IdempotencyKey = "paid:20"
		return commitAs(t, env, tenant, func(ctx context.Context, tx pgx.Tx) error {
			_, err := env.Outbox.Write(ctx, tx, e)
			return err
		})
	}
	must(t, write("acme"))
	_, err := env.Pool.Exec(t.Context(), `update mesh.outbox set headers = '{}', content_type = $1`, mesh.ErasedContentType)
	must(t, errors.Join(err, write("acme")))
	if err := write("bolt"); !errors.As(err, new(*outbox.TakenError)) {
		t.Errorf("Write got %v", err)
	}
	_, err = env.Pool.Exec(t.Context(), `select mesh.write(consumer, event_type, aggregate_type, 'bolt-20', '0'::text, 'paid:20', '{"tenant": "bolt"}') from mesh.outbox`)
	if err == nil || !strings.Contains(err.Error(), "another aggregate") {
		t.Errorf("SQL got %v", err)
	}
}

func TestOnlyOneTenantJoinsADebouncedEventWithoutOne(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	const debounce = `select mesh.debounce('1 h', 'reader', 'a', 'a', '1', '1', headers => $1)`
	_, err := env.Pool.Exec(t.Context(), debounce, `{}`)
	must(t, err)
	second := make(chan error, 1)
	must(t, pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error {
		_, err := tx.Exec(t.Context(), debounce, `{"tenant": "acme"}`)
		go func() {
			_, err := env.Pool.Exec(t.Context(), debounce, `{"tenant": "bolt"}`)
			second <- err
		}()
		for waits := false; err == nil && !waits; {
			err = tx.QueryRow(t.Context(), `select exists (select from pg_locks where not granted and transactionid = pg_current_xact_id()::xid)`).Scan(&waits)
		}
		return err
	}))
	var waiting int
	must(t, errors.Join(<-second, env.Pool.QueryRow(t.Context(), `select count(*) from mesh.scheduled`).Scan(&waiting)))
	if waiting != 2 {
		t.Errorf("%d events wait, want one of each tenant", waiting)
	}
}
