package lazytx

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// endTimeout bounds COMMIT and ROLLBACK. A synchronous standby may delay a COMMIT for some seconds.
var endTimeout = 30 * time.Second

// ErrCommitNotSent means that the caller's context ended before COMMIT was sent, and the transaction was rolled back.
var ErrCommitNotSent = errors.New("rolled back, since the context ended before COMMIT")

// An Ender is the part of a transaction that [Func] needs.
type Ender interface {
	Commit(ctx context.Context) error
	Rollback(ctx context.Context) error
}

// Func runs fn and commits tx. It rolls back if fn fails or panics, or if ctx has ended before COMMIT.
func Func(ctx context.Context, tx Ender, fn func() error) error {
	defer func() { // the rollback does nothing after COMMIT
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTimeout)
		defer cancel()
		_ = tx.Rollback(ending) // if ROLLBACK fails the connection is closed, which also rolls back
	}()
	if err := fn(); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w: %w", ErrCommitNotSent, err)
	}
	ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTimeout)
	defer cancel()
	return tx.Commit(ending)
}
