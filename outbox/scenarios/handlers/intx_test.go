//go:build full

package handlers

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

var (
	orderRoute = mesh.RawRoute("orders", mesh.AnyType)
	errNotYet  = errors.New("not yet")
)

// followUp writes an event, as a function does that serves both requests and handlers.
func followUp[Tx any](ctx context.Context, box outbox.Client[Tx], consumer string) error {
	return box.InTx(ctx, func(ctx context.Context, tx Tx) error {
		_, err := box.Write(ctx, tx, meshtest.Event(consumer))
		return err
	})
}

func requireFollowUps(t *testing.T, env *meshtest.Env, consumer string, want int) {
	t.Helper()
	if got := fixture.Scan[int](t, env, `select count(*) from mesh.outbox where consumer = $1`, consumer); got != want {
		t.Errorf("got %d events for %s, want %d", got, consumer, want)
	}
}

// handleOneOrder runs a subscription until it has handled one event.
func handleOneOrder(env *meshtest.Env, sub mesh.Subscription) {
	env.Relay(outbox.RelayConfig{})
	env.Handle(fixture.QuickRetries(sub))
	env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
}

// eachClient runs a generic test with pgx, database/sql and an ORM.
func eachClient(t *testing.T, withPgx func(*testing.T, *meshtest.Env, outbox.Client[pgx.Tx]), withSQL func(*testing.T, *meshtest.Env, outbox.Client[*sql.Tx])) {
	t.Run("pgx", func(t *testing.T) {
		t.Parallel()
		env := meshtest.New(t)
		withPgx(t, env, outbox.New(env.Pool))
	})
	t.Run("sql", func(t *testing.T) {
		fixture.EachSQLDriver(t, func(t *testing.T, driver *fixture.SQLDriver) {
			env := meshtest.New(t)
			withSQL(t, env, outbox.NewSQL(driver.On(t, env)))
		})
	})
	t.Run("orm", func(t *testing.T) {
		t.Parallel()
		env := meshtest.New(t)
		db := (&fixture.SQLDriver{Name: "pgx"}).On(t, env)
		begin := func(ctx context.Context) (*sql.Tx, error) { return db.BeginTx(ctx, nil) }
		withSQL(t, env, outbox.NewORM(begin, func(tx *sql.Tx) outbox.SQLTx { return tx }))
	})
}

func requireBothWays(t *testing.T, where string, err error) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), "outbox.Join(ctx)") || !strings.Contains(err.Error(), "outbox.Apart(ctx)") {
		t.Errorf("InTx in %s returned %v, want an error that names Join and Apart", where, err)
	}
}

func TestInTxInAHandlerIsRefused(t *testing.T) {
	t.Parallel()
	eachClient(t, testInTxIsRefused[pgx.Tx], testInTxIsRefused[*sql.Tx])
}

func testInTxIsRefused[Tx any](t *testing.T, env *meshtest.Env, box outbox.Client[Tx]) {
	env.Handle(outbox.HandleBatch(box, mesh.RawRoute("batches", mesh.AnyType), func(ctx context.Context, _ Tx, b mesh.Batch[[]byte]) error {
		requireBothWays(t, "a batch", followUp(ctx, box, "mail"))
		requireBothWays(t, "a batch's event", followUp(b[0].Context(), box, "mail"))
		return followUp(outbox.Join(b[0].Context()), box, "joined")
	}))
	batched := env.Write(meshtest.Event("batches"))[0].Row.ID
	sub := outbox.Handle(box, orderRoute, func(ctx context.Context, _ Tx, _ mesh.Delivery[[]byte]) error {
		requireBothWays(t, "a handler", followUp(ctx, box, "mail"))
		return mesh.Permanent(errNotYet)
	})
	handleOneOrder(env, outbox.OnExhausted(sub, func(ctx context.Context, _ Tx, _ mesh.Delivery[[]byte], _ error) error {
		requireBothWays(t, "OnExhausted", followUp(ctx, box, "mail"))
		if err := followUp(outbox.Join(ctx), box, "joined"); err != nil {
			return err
		}
		return mesh.Handled("dealt with")
	}))
	env.AwaitStatus(batched, outbox.StatusDispatched)
	requireFollowUps(t, env, "mail", 0)
	requireFollowUps(t, env, "joined", 2)
}

func TestJoinCommitsWithTheHandler(t *testing.T) {
	t.Parallel()
	eachClient(t, testJoin[pgx.Tx], testJoin[*sql.Tx])
}

func testJoin[Tx any](t *testing.T, env *meshtest.Env, box outbox.Client[Tx]) {
	handleOneOrder(env, outbox.Handle(box, orderRoute, func(ctx context.Context, _ Tx, d mesh.Delivery[[]byte]) error {
		ctx = outbox.Join(ctx)
		err := box.InTx(ctx, func(ctx context.Context, _ Tx) error {
			requireBothWays(t, "a joined function", followUp(ctx, box, "mail"))
			return errors.Join(followUp(outbox.Join(ctx), box, "undone"), errNotYet)
		})
		if !errors.Is(err, errNotYet) {
			t.Errorf("InTx returned %v, want its function's error", err)
		}
		if err := box.InTx(ctx, func(ctx context.Context, _ Tx) error { return followUp(outbox.Join(ctx), box, "mail") }); err != nil || d.Attempt == 3 {
			return err
		}
		return errNotYet
	}))
	requireFollowUps(t, env, "mail", 1)
	requireFollowUps(t, env, "undone", 0)

	fixture.RequireNoError(t, followUp(outbox.Join(t.Context()), box, "requested"))
	requireFollowUps(t, env, "requested", 1)
}

func TestApartSurvivesTheHandlersRollback(t *testing.T) {
	t.Parallel()
	eachClient(t, testApart[pgx.Tx], testApart[*sql.Tx])
}

func testApart[Tx any](t *testing.T, env *meshtest.Env, box outbox.Client[Tx]) {
	handleOneOrder(env, outbox.Handle(box, orderRoute, func(ctx context.Context, _ Tx, d mesh.Delivery[[]byte]) error {
		err := errors.Join(followUp(outbox.Apart(ctx), box, "log"), followUp(outbox.Join(outbox.Apart(ctx)), box, "both"))
		if err != nil || d.Attempt == 3 {
			return err
		}
		return errNotYet
	}))
	requireFollowUps(t, env, "log", 3)
	requireFollowUps(t, env, "both", 3)
}

func TestFailedJoinLeavesTheHandlersTransactionUsable(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	box := outbox.New(env.Pool)
	handleOneOrder(env, outbox.Handle(box, orderRoute, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
		ctx = outbox.Join(ctx)
		err := box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
			_, _ = tx.Exec(ctx, `select 1 / 0`)
			return nil
		})
		if !errors.Is(err, pgx.ErrTxCommitRollback) {
			t.Errorf("after a failed statement InTx returned %v, want ErrTxCommitRollback", err)
		}
		func() {
			defer func() { _ = recover() }()
			_ = box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error { panic(fixture.Effect(ctx, tx, d)) })
		}()
		err = box.InTx(ctx, func(context.Context, pgx.Tx) error { return followUp(ctx, box, "beside") })
		if err == nil || !strings.Contains(err.Error(), "another InTx has joined") {
			t.Errorf("a Join beside another returned %v, want a refusal", err)
		}
		return fixture.Effect(ctx, tx, d)
	}))
	if n := fixture.Scan[int](t, env, `select count(*) from effect`); n != 1 {
		t.Errorf("got %d effects, want only the handler's", n)
	}
}

func TestInTxNeedsNoChoiceWithoutAHandlersTransaction(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	second, err := pgxpool.NewWithConfig(t.Context(), env.Pool.Config())
	fixture.RequireNoError(t, err)
	t.Cleanup(second.Close)
	box := outbox.New(env.Pool)
	env.Handle(mesh.Handle(mesh.RawRoute("plain", mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error {
		return followUp(ctx, box, "mail")
	}))
	plain := env.Write(meshtest.Event("plain"))[0].Row.ID
	outliving := make(chan context.Context, 1)
	handleOneOrder(env, outbox.Handle(box, orderRoute, func(ctx context.Context, _ pgx.Tx, _ mesh.Delivery[[]byte]) error {
		outliving <- context.WithoutCancel(ctx)
		return errors.Join(followUp(ctx, outbox.New(second), "mail"), followUp(outbox.Join(ctx), outbox.New(second), "elsewhere"))
	}))
	env.AwaitStatus(plain, outbox.StatusDispatched)

	ctx := fixture.Take(t, outliving)
	fixture.RequireNoError(t, followUp(ctx, box, "mail"))
	if err := followUp(outbox.Join(ctx), box, "mail"); err == nil || !strings.Contains(err.Error(), "has returned") {
		t.Errorf("Join after the handler returned %v, want a refusal", err)
	}
	requireFollowUps(t, env, "mail", 3)
}

func TestApartIsRefusedOnTheHandlersOnlyConnection(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	box := outbox.New(fixture.Connect(t, env.Pool.Config().ConnString()))
	handleOneOrder(env, outbox.Handle(box, orderRoute, func(ctx context.Context, _ pgx.Tx, _ mesh.Delivery[[]byte]) error {
		if err := followUp(outbox.Apart(ctx), box, "mail"); err == nil || !strings.Contains(err.Error(), "give the client a pool") {
			t.Errorf("Apart returned %v, want a refusal", err)
		}
		return followUp(outbox.Join(ctx), box, "mail")
	}))
	requireFollowUps(t, env, "mail", 1)
}

func TestInTxSeesThroughAWrapperOfThePool(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	db := stdlib.OpenDBFromPool(env.Pool)
	t.Cleanup(func() { db.Close() })
	plain, onSQL := outbox.New(env.Pool), outbox.NewSQL(db)
	orm := outbox.NewORM(func(ctx context.Context) (*sql.Tx, error) { return db.BeginTx(ctx, nil) }, func(tx *sql.Tx) outbox.SQLTx { return tx })
	handleOneOrder(env, outbox.Handle(outbox.New(fixture.WrappedPool{Pool: env.Pool}), orderRoute, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]byte]) error {
		requireBothWays(t, "a wrapper's handler", followUp(ctx, plain, "mail"))
		requireBothWays(t, "database/sql", followUp(ctx, onSQL, "mail"))
		for _, box := range []outbox.Client[*sql.Tx]{onSQL, orm} {
			if err := followUp(outbox.Join(ctx), box, "mail"); err == nil || !strings.Contains(err.Error(), "use the handler's client") {
				t.Errorf("Join with another type of transaction returned %v, want a refusal", err)
			}
		}
		err := errors.Join(followUp(outbox.Join(ctx), plain, "mail"), followUp(ctx, outbox.New(tx), "nested"), followUp(outbox.Apart(ctx), orm, "log"))
		if err != nil || d.Attempt == 2 {
			return err
		}
		return errNotYet
	}))
	requireFollowUps(t, env, "mail", 1)
	requireFollowUps(t, env, "nested", 1)
	requireFollowUps(t, env, "log", 2)
}
