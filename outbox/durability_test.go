package outbox_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestWritersChooseWhatMayBeLost(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	setting := func(tx pgx.Tx) (s string) {
		if err := tx.QueryRow(t.Context(), `show synchronous_commit`).Scan(&s); err != nil {
			t.Error(err)
		}
		return s
	}
	for _, c := range []struct{ given, jetmesh, want string }{{"off", "", "local"}, {"off", "off", "off"}, {"on", "", "on"}, {"local", "", "local"}} {
		err := outbox.New(env.Pool).InTx(t.Context(), func(_ context.Context, tx pgx.Tx) error {
			if _, err := tx.Exec(t.Context(), `select set_config('synchronous_commit', $1, true), set_config('jetmesh.synchronous_commit', $2, true)`, c.given, c.jetmesh); err != nil {
				return err
			}
			_, err := outbox.New(nil).Write(t.Context(), tx, meshtest.Event("bills"))
			if got := setting(tx); got != c.want {
				t.Errorf("synchronous_commit = %s with jetmesh.synchronous_commit = %q: it became %s, not %s", c.given, c.jetmesh, got, c.want)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	if _, err := env.Pool.Exec(t.Context(), `do $$ begin execute format('alter database %I set synchronous_commit = off', current_database()); end $$`); err != nil {
		t.Fatal(err)
	}
	env.Pool.Reset()
	env.Write(meshtest.Event("orders"))
	got := make(chan string, 10)
	env.Relay(outbox.RelayConfig{})
	env.Handle(outbox.Handle(outbox.New(env.Pool), mesh.Route[any]{Consumer: "orders", Type: "order.created"}, func(_ context.Context, tx pgx.Tx, _ mesh.Delivery[any]) error {
		got <- setting(tx)
		return nil
	}))
	if s := <-got; s != "local" {
		t.Errorf("a handler's transaction has synchronous_commit = %s", s)
	}
}
