package main

import (
	"context"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"
)

// newFloor runs the business transactions with only a channel between them.
func newFloor(_ context.Context, on *servers, s settings) (contender, error) {
	type task struct{ number, subscriber int32 }
	placed := make(chan task, 1<<20)
	commit := func(ctx context.Context, o order) error {
		if err := pgx.BeginFunc(ctx, on.writers, func(tx pgx.Tx) error { return insertOrder(ctx, tx, o) }); err != nil {
			return err
		}
		for subscriber := range s.subscribers {
			placed <- task{int32(o.Number), int32(subscriber)}
		}
		return nil
	}
	bill := func(ctx context.Context, t task) error {
		return pgx.BeginFunc(ctx, on.handlers, func(tx pgx.Tx) error { return insertInvoices(ctx, tx, int(t.subscriber), int(t.number)) })
	}
	run := func(ctx context.Context) error {
		group, ctx := errgroup.WithContext(ctx)
		for range s.handlers {
			group.Go(func() (err error) {
				for err == nil {
					select {
					case <-ctx.Done():
						return nil
					case t := <-placed:
						err = bill(context.WithoutCancel(ctx), t)
					}
				}
				return err
			})
		}
		return group.Wait()
	}
	return contender{commit, run, `select now()`, `select false`}, nil
}
