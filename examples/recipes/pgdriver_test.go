package main

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/uptrace/bun/driver/pgdriver"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga/flow"
)

// withPgdriver opens bun's own driver. It ignores the answer to COMMIT, and its errors have no method SQLState.
func withPgdriver(t *testing.T) (*outboxtest.Env, *sql.DB) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{RealDelays: true})
	return env, openPgdriver(t, env)
}

func openPgdriver(t *testing.T, env *outboxtest.Env) *sql.DB {
	cfg := env.Pool.Config().ConnConfig
	network, address := pgconn.NetworkAddress(cfg.Host, cfg.Port)
	db := sql.OpenDB(pgdriver.NewConnector(pgdriver.WithNetwork(network), pgdriver.WithAddr(address), pgdriver.WithInsecure(true),
		pgdriver.WithUser(cfg.User), pgdriver.WithDatabase(cfg.Database), pgdriver.WithReadTimeout(env.Timeout),
		func(c *pgdriver.Config) { c.Password = cfg.Password }))
	t.Cleanup(func() { db.Close() })
	return db
}

func insertOrder(ctx context.Context, tx *sql.Tx, id string) error {
	_, err := tx.ExecContext(ctx, `insert into orders values ($1, 'ada', 1)`, id)
	return err
}

// writeOrders writes an event for each id. The table already has the order "known".
func writeOrders(t *testing.T, env *outboxtest.Env, db *sql.DB, ids ...string) (written []outbox.Written) {
	exec(t, env.Pool, `insert into orders values ('known', 'bob', 1)`)
	var events []mesh.Event
	for _, id := range ids {
		events = append(events, mesh.Event{Consumer: "orders", Type: "order.placed", AggregateType: "order", AggregateID: id, Payload: []byte(`1`)})
	}
	tx, err := db.Begin()
	check(t, err)
	defer tx.Rollback()
	written, err = outbox.NewSQL(nil).Write(t.Context(), tx, events...)
	check(t, errors.Join(err, tx.Commit()))
	return written
}

func TestPgdriverFailsAHandlerThatIgnoresAnError(t *testing.T) {
	for name, subscribe := range map[string]func(*sql.DB) mesh.Subscription{
		"single": func(db *sql.DB) mesh.Subscription {
			return outbox.Handle(outbox.NewSQL(db), mesh.Route[int]{Consumer: "orders", Type: "order.placed"}, func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[int]) error {
				_ = insertOrder(ctx, tx, d.AggregateID)
				return nil
			})
		},
		"batch": func(db *sql.DB) mesh.Subscription {
			return inBatchesOf(3, outbox.HandleBatch(outbox.NewSQL(db), mesh.Route[int]{Consumer: "orders", Type: "order.placed"}, func(ctx context.Context, tx *sql.Tx, b mesh.Batch[int]) error {
				for _, d := range b {
					_ = insertOrder(ctx, tx, d.AggregateID)
				}
				return nil
			}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			env, db := withPgdriver(t)
			written := writeOrders(t, env, db, "a", "b", "known")
			requireOnlyFailure(t, env, subscribe(db), written, 2, "return that error")
		})
	}
}

// After the bad event's statement, the driver closes its connection at the next one.
func TestPgdriverFailsOnlyTheBadEventOfABatch(t *testing.T) {
	env, db := withPgdriver(t)
	written := writeOrders(t, env, db, "a", "known", "x", "y", "z")
	sub := outbox.HandleBatch(outbox.NewSQL(db), mesh.Route[int]{Consumer: "orders", Type: "order.placed"}, func(ctx context.Context, tx *sql.Tx, b mesh.Batch[int]) error {
		for _, d := range b {
			d.Fail(insertOrder(ctx, tx, d.AggregateID))
		}
		return nil
	})
	requireOnlyFailure(t, env, inBatchesOf(5, sub), written, 1, "duplicate key")
}

func inBatchesOf(size int, sub mesh.Subscription) mesh.Subscription {
	sub.BatchSize = size
	sub.BatchWait = 10 * time.Second
	return sub
}

// requireOnlyFailure handles the events with one attempt each.
func requireOnlyFailure(t *testing.T, env *outboxtest.Env, sub mesh.Subscription, written []outbox.Written, bad int, text string) {
	t.Helper()
	sub.MaxAttempts = 1
	env.Handle(sub)
	env.Settle()
	for i, w := range written {
		if i == bad {
			env.RequireExhausted(w.Row.ID, text)
		} else {
			env.RequireHandled(w.Row.ID)
		}
	}
	if n := scan[int](t, env.Pool, `select count(*) from orders where customer = 'ada'`); n != len(written)-1 {
		t.Errorf("%d events had their effect, want %d", n, len(written)-1)
	}
}

func TestPgdriverErrorsNameTheMissingMigrations(t *testing.T) {
	_, db := withPgdriver(t)
	ctx, schema := t.Context(), outbox.Schema("other")
	def := flow.Definition[int]{Name: "wait", Steps: []flow.Step[int]{flow.Ask(charge, func(n int) int { return n }).Within(time.Hour)}}
	calls := map[string]func(*sql.Tx) error{
		"write": func(tx *sql.Tx) error {
			_, err := outbox.NewSQL(nil).WithSchema(schema).Write(ctx, tx, mesh.Event{Consumer: "orders", Type: "order.placed", AggregateType: "order", AggregateID: "it's $1", Payload: []byte(`1`)})
			return err
		},
		"publish": func(tx *sql.Tx) error {
			_, err := outbox.NewSQL(nil).WithSchema(schema).Publish(ctx, tx, mesh.Event{Type: "order.placed", AggregateType: "order", AggregateID: "a", Payload: []byte(`1`)})
			return err
		},
		"flow": func(tx *sql.Tx) error {
			return flow.New(outbox.NewSQL(nil).WithSchema(schema), def).Start(ctx, tx, "a", 1)
		},
	}
	try := func(call func(*sql.Tx) error) error {
		tx, err := db.Begin()
		check(t, err)
		defer tx.Rollback()
		return call(tx)
	}
	for name, call := range calls {
		if err := try(call); err == nil || !strings.Contains(err.Error(), "jetmesh migrate up") {
			t.Errorf("%s returned %v, want the command that migrates", name, err)
		}
	}
	check(t, schema.MigrateSQL(ctx, db))
	for name, call := range calls {
		if err := try(call); err != nil {
			t.Errorf("%s after the migration: %v", name, err)
		}
	}
}

var charge = flow.Request[int, int]{Consumer: "payments", Type: "payment.charge"}

func TestPgdriverEndsNoFlowWhoseDoneIgnoresAnError(t *testing.T) {
	env, db := withPgdriver(t)
	exec(t, env.Pool, `insert into orders values ('known', 'bob', 1)`)
	def := flow.Definition[int]{Name: "order", MaxAttempts: 1, Steps: []flow.Step[int]{flow.Ask(charge, func(n int) int { return n }).Within(time.Hour)}}
	orders := flow.New(outbox.NewSQL(db), def)
	orders.Done = func(ctx context.Context, tx *sql.Tx, _ flow.Flow[int]) error {
		_ = insertOrder(ctx, tx, "known")
		return nil
	}
	env.Handle(orders.Subscription(), flow.Handle(outbox.NewSQL(db), charge, func(context.Context, *sql.Tx, mesh.Delivery[int]) (int, error) { return 1, nil }))
	tx, err := db.Begin()
	check(t, err)
	defer tx.Rollback()
	check(t, errors.Join(flow.New(outbox.NewSQL(nil), def).Start(t.Context(), tx, "a", 1), tx.Commit()))
	env.Settle()
	if f, err := orders.Get(t.Context(), "a"); err != nil || f.State != flow.Dead {
		t.Errorf("the flow is %s, error %v; want it dead", f.State, err)
	}
}

func TestPgdriverSetsAndRemovesASchedule(t *testing.T) {
	env, db := withPgdriver(t)
	box, due := outbox.NewSQL(db), mesh.Route[string]{Consumer: "billing", Type: "invoice.due", AggregateType: "customer"}
	check(t, box.InTx(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
		return box.SetRecurring(ctx, tx, outbox.Recurring{Name: "ada", Cron: "@daily", Event: due.New("ada", `it's $1?`)})
	}))
	env.Advance(24 * time.Hour)
	check(t, box.InTx(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
		_, err := box.RemoveRecurring(ctx, tx, "ada")
		return err
	}))
	if got := scan[string](t, env.Pool, `select convert_from(payload, 'UTF8') from mesh.scheduled`); got != `"it's $1?"` {
		t.Errorf("the event that was due has the payload %s", got)
	}
}
