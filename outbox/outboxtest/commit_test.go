//go:build full

package outboxtest_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
)

// A doomingPool hands out a first transaction that cannot commit.
type doomingPool struct {
	*pgxpool.Pool
	begun atomic.Int32
}

func (p *doomingPool) Begin(ctx context.Context) (pgx.Tx, error) {
	tx, err := p.Pool.Begin(ctx)
	if err == nil && p.begun.Add(1) == 1 {
		tx = doomedTx{tx}
	}
	return tx, err
}

type doomedTx struct{ pgx.Tx }

func (tx doomedTx) Commit(ctx context.Context) error {
	_ = tx.Rollback(ctx)
	return errors.New("the disk is full")
}

func TestFirstTransactionOfAPoolIsTheHandlers(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	var attempts lines
	box := outbox.New(&doomingPool{Pool: env.Pool})
	env.Handle(outbox.Handle(box, mesh.RawRoute("ledger", "bill.sent"), func(_ context.Context, _ pgx.Tx, d mesh.Delivery[[]byte]) error {
		attempts.add(d.Attempt)
		return nil
	}))
	env.Settle() // gives any background work a head start
	env.Write(mesh.Event{Consumer: "ledger", Type: "bill.sent"})
	env.Settle()
	wantLines(t, attempts.take(), "1", "2")
}
