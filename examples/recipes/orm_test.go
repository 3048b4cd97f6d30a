package main

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"
	"gorm.io/gorm"

	"jetmesh/examples/recipes/withbun"
	"jetmesh/examples/recipes/withent"
	"jetmesh/examples/recipes/withent/ent"
	"jetmesh/examples/recipes/withgorm"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga/flow"
	"jetmesh/saga/sagatest"
)

func newEnv(t *testing.T) *outboxtest.Env {
	t.Parallel()
	return outboxtest.New(t, outboxtest.Config{})
}

func insertWithBun(ctx context.Context, tx bun.Tx, id string) error {
	_, err := tx.NewInsert().Model(&withbun.Order{ID: id, Customer: "ada"}).Exec(ctx)
	return err
}

func TestORMsInHandlersBatchesAndFlows(t *testing.T) {
	t.Parallel()
	t.Run("gorm", func(t *testing.T) {
		env := newEnv(t)
		shop, err := withgorm.New(env.Pool)
		check(t, err)
		exercise(t, env, shop.Box, func(_ context.Context, tx *gorm.DB, id string) error {
			return tx.Create(&withgorm.Order{ID: id, Customer: "ada"}).Error
		})
	})
	t.Run("bun", func(t *testing.T) {
		env := newEnv(t)
		exercise(t, env, withbun.New(env.Pool).Box, insertWithBun)
	})
	t.Run("bun on pgdriver", func(t *testing.T) {
		env := newEnv(t)
		db := bun.NewDB(openPgdriver(t, env), pgdialect.New())
		begin := func(ctx context.Context) (bun.Tx, error) { return db.BeginTx(ctx, nil) }
		exercise(t, env, outbox.NewORM(begin, func(tx bun.Tx) outbox.SQLTx { return tx }), insertWithBun)
	})
	t.Run("ent", func(t *testing.T) {
		env := newEnv(t)
		exercise(t, env, withent.New(env.Pool).Box, func(ctx context.Context, tx *ent.Tx, id string) error {
			return tx.Order.Create().SetID(id).SetCustomer("ada").SetCents(1).Exec(ctx)
		})
	})
}

// exercise runs handlers that insert an order with their event's aggregate id. The table already has the order "known".
func exercise[Tx any](t *testing.T, env *outboxtest.Env, box outbox.Client[Tx], insert func(context.Context, Tx, string) error) {
	exec(t, env.Pool, `insert into orders values ('known', 'bob', 1)`)
	topic := mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}
	careless := outbox.Handle(box, topic.For("careless"), func(ctx context.Context, tx Tx, d mesh.Delivery[int]) error {
		_ = insert(ctx, tx, d.AggregateID)
		return nil
	})
	batch := outbox.HandleBatch(box, topic.For("batch"), func(ctx context.Context, tx Tx, b mesh.Batch[int]) error {
		for _, d := range b {
			d.Fail(insert(ctx, tx, d.AggregateID))
		}
		return nil
	})
	careless.MaxAttempts = 1
	batch.MaxAttempts = 1
	batch.BatchWait = time.Second
	env.Handle(careless, batch)
	ignored := env.Write(topic.For("careless").New("known", 1))
	env.Write(topic.For("batch").New("a", 1))
	bad := env.Write(topic.For("batch").New("known", 1))
	env.Write(topic.For("batch").New("z", 1))
	env.Settle()
	env.RequireExhausted(ignored, "return that error")
	env.RequireExhausted(bad, "duplicate key")

	// A refusal rolls back to a savepoint, and then commits.
	request := flow.Request[int, flow.None]{Consumer: "orders", Type: "order.store"}
	env.Handle(flow.Handle(box, request, func(ctx context.Context, tx Tx, d mesh.Delivery[int]) (flow.None, error) {
		if err := insert(ctx, tx, d.AggregateID); err != nil || d.Data == 0 {
			return flow.None{}, flow.Refused("not stored")
		}
		return flow.None{}, nil
	}))
	runner := flow.New(box, flow.Definition[int]{Name: "store", Steps: []flow.Step[int]{flow.Ask(request, func(n int) int { return n })}})
	runner.Done = func(ctx context.Context, tx Tx, f flow.Flow[int]) error { return insert(ctx, tx, f.ID+"-done") }
	flows := sagatest.RunFlows(t, env, runner)
	check(t, box.InTx(t.Context(), func(ctx context.Context, tx Tx) error {
		return errors.Join(runner.Start(ctx, tx, "f", 1), runner.Start(ctx, tx, "refused", 0), runner.Start(ctx, tx, "known", 1))
	}))
	flows.Settle()
	flows.Require("refused", flow.Undone)
	flows.Require("known", flow.Undone)
	if f, err := runner.Get(t.Context(), "f"); err != nil || f.State != flow.Done {
		t.Errorf("Get() = %+v, %v; want a flow that is done", f, err)
	}
	if got, want := scan[string](t, env.Pool, `select string_agg(id, ' ' order by id) from orders where customer = 'ada'`), "a f f-done z"; got != want {
		t.Errorf("the orders are %q, want %q", got, want)
	}
}

func TestEntRunsItsHooksOnce(t *testing.T) {
	box := withent.New(newEnv(t).Pool).Box
	var commits, rollbacks atomic.Int64
	for _, result := range []error{nil, nil, errors.New("no")} {
		err := box.InTx(t.Context(), func(_ context.Context, tx *ent.Tx) error {
			tx.OnCommit(func(next ent.Committer) ent.Committer { commits.Add(1); return next })
			tx.OnRollback(func(next ent.Rollbacker) ent.Rollbacker { rollbacks.Add(1); return next })
			return result
		})
		if err != result {
			t.Fatalf("InTx() = %v, want %v", err, result)
		}
	}
	if commits.Load() != 2 || rollbacks.Load() != 1 {
		t.Errorf("the hooks saw %d commits and %d rollbacks, want 2 and 1", commits.Load(), rollbacks.Load())
	}
}

// GORM's statements have the context of Begin, not the handler's.
func TestEndOfTheContextInterruptsAStatementOfGORM(t *testing.T) {
	env := newEnv(t)
	shop, err := withgorm.New(env.Pool)
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	err = shop.Box.InTx(ctx, func(_ context.Context, tx *gorm.DB) error {
		if err := tx.Exec(`select pg_sleep(30)`).Error; err != nil {
			return err
		}
		t.Error("the statement ran to its end")
		return nil
	})
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("InTx() = %v, want the context's error", err)
	}
}
