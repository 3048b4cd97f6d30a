//go:build full

package saga_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/saga"
)

// Both at once, many times: never is an effect left, never is one undone that was not there.
//
//test:race
func TestBarrierUnderConcurrency(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, participantDatabase)
	for range 30 {
		key := saga.Key{Saga: uuid.NewString(), Seq: 2}.String()
		var wg sync.WaitGroup
		for _, op := range []saga.Op{saga.Forward, saga.Compensate, saga.Forward, saga.Compensate} {
			wg.Go(func() {
				err := pgx.BeginFunc(context.Background(), pool, func(tx pgx.Tx) error {
					first, err := saga.Barrier(context.Background(), tx, key, op)
					if err != nil || !first {
						return err
					}
					sql := `insert into effect values ($1, 1, true) on conflict (key) do update set applied = effect.applied + 1, alive = true`
					if op == saga.Compensate {
						sql = `update effect set alive = false, applied = applied where key = $1`
					}
					tag, err := tx.Exec(context.Background(), sql, key)
					if err == nil && tag.RowsAffected() != 1 {
						err = errors.New("it undid what was not there")
					}
					return err
				})
				if err != nil && (op == saga.Compensate || !errors.Is(err, saga.ErrCompensated)) {
					t.Errorf("%s: got %v, want no error, or ErrCompensated for a Forward", op, err)
				}
			})
		}
		wg.Wait()
		var wrong int
		if err := pool.QueryRow(t.Context(), `select count(*) from effect where key = $1 and (alive or applied > 1)`, key).Scan(&wrong); err != nil || wrong > 0 {
			t.Fatalf("an effect is left, or came twice: %v", err)
		}
		checked("abort-undoes-effects", "applied-once")
	}
}

// An operation whose transaction rolls back did not happen.
func TestBarrierRollsBackWithItsTransaction(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, participantDatabase)
	key := saga.Key{Saga: uuid.NewString(), Seq: 1}.String()
	boom := errors.New("boom")
	for _, op := range []saga.Op{saga.Forward, saga.Compensate} {
		for range 2 {
			err := pgx.BeginFunc(t.Context(), pool, func(tx pgx.Tx) error {
				first, err := saga.Barrier(t.Context(), tx, key, op)
				if err != nil || first != (op == saga.Forward) {
					t.Errorf("%s: Barrier = %v, %v; want true only for Forward, and no error", op, first, err)
				}
				return boom
			})
			if err != boom {
				t.Error(err)
			}
		}
	}
	for _, bad := range []string{"", "x/1", uuid.NewString(), uuid.NewString() + "/0", uuid.NewString() + "/01", strings.ToUpper(uuid.NewString()) + "/1"} {
		if _, err := saga.Barrier(t.Context(), nil, bad, saga.Forward); err == nil {
			t.Errorf("key %q was accepted", bad)
		}
	}
	if _, err := saga.Barrier(t.Context(), nil, key, "undo"); err == nil {
		t.Error("an unknown operation was accepted")
	}
}
