//go:build full

package command_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

func TestBothDriversWriteTheSameCommand(t *testing.T) {
	t.Parallel()
	pool, ctx := pgtest.Pool(t, meshtest.Migrate), t.Context()
	c := keyed("refund")
	c.MaxAttempts = 3
	err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		first, err := command.Write(ctx, outbox.New(pool), tx, c)
		if first.Existed || first.Command.MaxRetries != 3 {
			t.Errorf("with pgx: got %+v, want a new command with 3 attempts", first)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	db := stdlib.OpenDBFromPool(pool)
	defer db.Close()
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback()
	if again, err := command.Write(ctx, outbox.NewSQL(db), tx, c); err != nil || !again.Existed {
		t.Errorf("with database/sql: got %+v, %v; want the first command", again, err)
	}
	if _, err := command.Write(ctx, outbox.NewSQL(db).WithSchema("absent"), tx, c); err == nil {
		t.Error("Write ignores its client's schema")
	}
}
