//go:build full

package handlers

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// endWith ends a handler's transaction with a method of its driver, or else with a statement.
func endWith(ctx context.Context, tx anydriver.Conn, how string) (err error) {
	var native any
	switch tx := tx.(type) {
	case anydriver.Pgx:
		native = tx.DB
	case anydriver.SQL:
		native = tx.DB
	}
	pgxTx, isPgx := native.(pgx.Tx)
	switch {
	case how == "Commit" && isPgx:
		return pgxTx.Commit(ctx)
	case how == "Rollback" && isPgx:
		return pgxTx.Rollback(ctx)
	case how == "Commit":
		return native.(*sql.Tx).Commit()
	case how == "Rollback":
		return native.(*sql.Tx).Rollback()
	}
	_, err = tx.Exec(ctx, how)
	return err
}

func TestHandlerThatEndsItsTransactionLosesNoEvent(t *testing.T) {
	t.Parallel()
	cases := []struct {
		end      string
		fails    bool
		attempts int // 0 if the event succeeds
		text     string
	}{
		{end: "Commit"},
		{end: "commit"},
		{"Commit", true, 1, "committed tx and then failed"},
		{"commit", true, 1, "committed tx and then failed"},
		{"Rollback", true, 2, "no stock"},
		{"Rollback", false, 2, "rolled tx back"},
		{"rollback", false, 2, "rolled tx back"},
		{"Commit", true, 1, "It failed with: panic: no stock"},
		{"commit", true, 1, "It failed with: panic: no stock"},
		{"Rollback", true, 2, "panic: no stock"},
	}
	handle := func(ctx context.Context, tx anydriver.Conn, b mesh.Batch[int]) error {
		c := cases[b[0].Data]
		if err := errors.Join(insertEffects(ctx, tx, b), endWith(ctx, tx, c.end)); err != nil || !c.fails {
			return err
		}
		if strings.Contains(c.text, "panic") {
			panic("no stock")
		}
		return errors.New("no stock")
	}
	test := func(t *testing.T, env *meshtest.Env, sub mesh.Subscription) {
		sub.MaxAttempts = 2
		env.Handle(fixture.QuickRetries(sub))
		env.Relay(outbox.RelayConfig{})
		for i, e := range fixture.CountedEvents(len(cases)) {
			id := env.Write(e)[0].Row.ID
			var row store.Row
			meshtest.Await(t, "the last attempt", func() bool {
				row, _ = env.Row(id)
				return row.Status == outbox.StatusDispatched || row.Status == outbox.StatusFailed && row.NextRetryAt == nil
			})
			c := cases[i]
			if c.attempts == 1 {
				requireReplayFails(t, env, id)
			}
			if row.RetryCount != c.attempts || (row.Status == outbox.StatusDispatched) != (c.attempts == 0) || !strings.Contains(row.ErrorMessage, c.text) {
				t.Errorf("%+v: the event is %s after %d failures: %s", c, row.Status, row.RetryCount, row.ErrorMessage)
			}
		}
		requireEffects(t, env, "0 1 2 3 7 8")
	}
	t.Run("Handle", func(t *testing.T) {
		t.Parallel()
		env := fixture.WithEffects(t)
		test(t, env, outbox.Handle(outbox.New(env.Pool), mesh.Route[int]{Consumer: "orders", Type: mesh.AnyType}, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[int]) error {
			return handle(ctx, anydriver.Pgx{DB: tx}, mesh.Batch[int]{{Delivery: d}})
		}))
	})
	t.Run("ORM", func(t *testing.T) {
		t.Parallel()
		env := fixture.WithEffects(t)
		db := (&fixture.SQLDriver{Name: "pq"}).On(t, env)
		box := outbox.NewORM(func(ctx context.Context) (*sql.Tx, error) { return db.BeginTx(ctx, nil) }, func(tx *sql.Tx) outbox.SQLTx { return tx })
		test(t, env, outbox.Handle(box, mesh.Route[int]{Consumer: "orders", Type: mesh.AnyType}, func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[int]) error {
			return handle(ctx, anydriver.SQL{DB: tx}, mesh.Batch[int]{{Delivery: d}})
		}))
	})
	eachBatchWay(t, func(t *testing.T, env *meshtest.Env, once batchWay) { test(t, env, once(handle)) })
}

func TestCommitInABatchFailsItsUnhandledEventsToo(t *testing.T) {
	t.Parallel()
	eachBatchWay(t, func(t *testing.T, env *meshtest.Env, once batchWay) {
		env.Handle(fixture.InFullBatches(4, once(func(ctx context.Context, tx anydriver.Conn, b mesh.Batch[int]) error {
			return errors.Join(insertEffects(ctx, tx, b[:1]), endWith(ctx, tx, "Commit"), insertEffects(ctx, tx, b[1:]))
		})))
		env.Relay(outbox.RelayConfig{})
		env.Write(fixture.CountedEvents(4)...)
		env.AwaitCount(outbox.StatusFailed, 4)
	})
}

func TestBatchThatCommitsAndThenPanicsFailsAllItsEvents(t *testing.T) {
	t.Parallel()
	eachBatchWay(t, func(t *testing.T, env *meshtest.Env, once batchWay) {
		env.Handle(fixture.InFullBatches(4, once(func(ctx context.Context, tx anydriver.Conn, _ mesh.Batch[int]) error {
			if err := endWith(ctx, tx, "Commit"); err != nil {
				return err
			}
			panic("no stock")
		})))
		env.Relay(outbox.RelayConfig{})
		for _, written := range env.Write(fixture.CountedEvents(4)...) {
			if row := env.AwaitStatus(written.Row.ID, outbox.StatusFailed); row.ErrorCode != "committed_early" {
				t.Errorf("the event has failed with %s: %s", row.ErrorCode, row.ErrorMessage)
			}
		}
	})
}

func requireReplayFails(t *testing.T, env *meshtest.Env, id string) {
	t.Helper()
	if _, err := (operator.Operator{DB: env.Pool, Mesh: env.NewMesh()}).Replay(t.Context(), id, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the replay to fail", func() bool {
		row, _ := env.Row(id)
		if row.Status == outbox.StatusDispatched {
			t.Fatal("the replay has succeeded without a call of the handler")
		}
		return strings.Contains(row.ErrorMessage, "a replay does not call the handler")
	})
}

func TestHandlerThatCommitsAndThenTimesOutIsExhausted(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		sub := outbox.Handle(outbox.New(env.Pool), mesh.Route[int]{Consumer: "orders", Type: mesh.AnyType}, func(ctx context.Context, tx pgx.Tx, _ mesh.Delivery[int]) error {
			err := tx.Commit(ctx)
			<-ctx.Done()
			return errors.Join(err, ctx.Err())
		})
		sub.Timeout = time.Second
		env.Handle(sub)
		env.Relay(outbox.RelayConfig{})
		row := env.AwaitStatus(env.Write(fixture.CountedEvents(1)...)[0].Row.ID, outbox.StatusFailed)
		if row.NextRetryAt != nil || row.ErrorCode != "committed_early" {
			t.Errorf("the event has failed with %s, and is retried at %v", row.ErrorCode, row.NextRetryAt)
		}
	})
}
