//go:build full

package saga_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"jetmesh/saga"
)

type transactor func(ctx context.Context, fn func(pgx.Tx) error) error

func (f transactor) InTx(ctx context.Context, fn func(pgx.Tx) error) error { return f(ctx, fn) }

// refuseCommits makes COMMIT fail for each transaction that saved an order.
func (s *shop) refuseCommits(code string) {
	s.t.Helper()
	s.exec(`create or replace function veto() returns trigger language plpgsql as $$ begin raise 'vetoed' using errcode = '` + code + `'; end $$;
		drop trigger if exists veto on orders;
		create constraint trigger veto after insert on orders initially deferred for each row execute function veto()`)
}

func TestCommitThatPostgresRefusesIsUndoneWhateverTheCode(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	x := s.executor(inMemory)
	for _, code := range []string{pgerrcode.RaiseException, pgerrcode.DivisionByZero, "ZZ123"} {
		s.refuseCommits(code)
		for _, modes := range [][]string{{ok}, nil} {
			if err := saga.Execute(t.Context(), x, s.order("", modes...).command()); told(err) != toldOriginal {
				t.Errorf("%s, %v: Execute = %v, want the original error", code, modes, err)
			}
		}
		s.expectCalls(code, 1, 1)
	}
}

func TestCallerThatLeavesDuringATransactorsCommitGetsItsAnswer(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	x := s.executor(inMemory, func(c *saga.Config) {
		c.Transactor = transactor(func(ctx context.Context, fn func(pgx.Tx) error) error {
			return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error { defer leave(); return fn(tx) })
		})
	})
	if err := saga.Execute(ctx, x, s.order("", ok).command()); err != nil || query[int](s.world, `select count(*) from orders`) != 1 {
		t.Errorf("Execute = %v, want nil and one saved order", err)
	}
	s.expectCalls("committed", 1, 0)
}

func TestTransactorsErrorAfterCommitUndoesNothing(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	x := s.executor(inMemory, func(c *saga.Config) {
		c.Transactor = transactor(func(ctx context.Context, fn func(pgx.Tx) error) error {
			err := pgx.BeginFunc(ctx, s.pool, fn)
			_, later := s.pool.Exec(ctx, `select 1 / 0`)
			return errors.Join(err, later)
		})
	})
	for _, modes := range [][]string{{ok}, nil} {
		if err := saga.Execute(t.Context(), x, s.order("", modes...).command()); told(err) != toldUnknown {
			t.Errorf("%v: Execute = %v, want ErrOutcomeUnknown", modes, err)
		}
	}
	s.expectCalls("committed", 1, 0)
}

func TestTransactorThatRetriesLeavesNothingOfItsFirstTry(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.refuseCommits(pgerrcode.SerializationFailure)
	retrying := transactor(func(ctx context.Context, fn func(pgx.Tx) error) error {
		if pgx.BeginFunc(ctx, s.pool, fn) == nil {
			return nil
		}
		return pgx.BeginFunc(ctx, s.pool, fn)
	})
	for _, durable := range []bool{false, true} {
		x := s.executor(func(c *saga.Config) {
			c.InMemory = !durable
			c.Transactor = retrying
		})
		for _, fail := range []string{"save", ""} { // in Save, and at COMMIT
			what := fmt.Sprintf("durable %v, %q", durable, fail)
			for _, modes := range [][]string{{ok, ok}, nil} {
				err := saga.Execute(t.Context(), x, s.order(fail, modes...).command())
				if told(err) != toldOriginal || !errors.Is(err, saga.ErrRetried) || errors.Is(err, errSave) != (fail == "save") {
					t.Errorf("%s, %v: Execute = %v, want ErrRetried, joined with errSave if Save failed", what, modes, err)
				}
			}
			s.expectCalls(what, 2, 2)
		}
	}
}

func TestCommitInSaveWaitsForTheEvents(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	execute := func(id string, end func(context.Context, pgx.Tx) error) error {
		w := s.request(id, "", ok)
		w.Save = func(ctx context.Context, tx pgx.Tx, o *order) error {
			return errors.Join(o.save(ctx, tx, o), end(ctx, tx))
		}
		return saga.Execute(t.Context(), s.executor(), w)
	}
	err := execute("a", func(ctx context.Context, tx pgx.Tx) error {
		defer tx.Rollback(ctx)
		return tx.Commit(ctx)
	})
	if err != nil {
		t.Error(err)
	}
	s.expectCalls("Commit", 1, 0)
	err = execute("b", func(ctx context.Context, tx pgx.Tx) error { return errors.Join(tx.Commit(ctx), errSave) })
	expectError(t, "an error after Commit", err, errSave.Error())
	s.expectCalls("an error after Commit", 1, 1)
	if orders, events := query[int](s.world, `select count(*) from orders`), query[int](s.world, `select count(*) from mesh.outbox`); orders != 1 || events != 1 {
		t.Errorf("got %d orders and %d events, want one of each", orders, events)
	}
}

func TestSaveThatEndsTheTransactionByAStatementFails(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	own := func(c *saga.Config) {
		c.Transactor = transactor(func(ctx context.Context, fn func(pgx.Tx) error) error { return pgx.BeginFunc(ctx, s.pool, fn) })
	}
	for _, c := range []struct {
		what, statement string
		x               *saga.Executor
		modes           []string
		want            string
		undone          int64
	}{
		{"durable", "rollback", s.executor(), []string{ok}, "Save ended", 1},
		{"a Transactor", "rollback", s.executor(own), []string{ok}, "Save ended", 1},
		{"no calls", "rollback", s.executor(), nil, "Save ended", 0},
		{"in memory", "rollback", s.executor(inMemory), []string{ok}, saga.ErrOutcomeUnknown.Error(), 0},
		{"committed", "commit", s.executor(), []string{ok}, "has committed, but", 0},
		{"committed in memory", "commit", s.executor(inMemory), []string{ok}, saga.ErrOutcomeUnknown.Error(), 0},
	} {
		w := s.order("", c.modes...).command()
		w.Save = func(ctx context.Context, tx pgx.Tx, o *order) error {
			saveErr := o.save(ctx, tx, o)
			_, err := tx.Exec(ctx, c.statement)
			return errors.Join(saveErr, err)
		}
		expectError(t, c.what, saga.Execute(t.Context(), c.x, w), c.want)
		s.expectCalls(c.what, int64(len(c.modes)), c.undone)
	}
	if events := query[int](s.world, `select count(*) from mesh.outbox`); events != 0 {
		t.Errorf("%d events were written outside their transaction", events)
	}
}
