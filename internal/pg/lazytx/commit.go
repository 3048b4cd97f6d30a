// Package lazytx begins and ends the transactions that the mesh opens for a caller.
//
// A caller that goes away while COMMIT is under way cannot know whether it committed. So COMMIT does not end with the caller's
// context, but has its own timeout.
package lazytx

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// timeout bounds COMMIT and ROLLBACK. A synchronous standby may hold up a COMMIT for some seconds.
var timeout = 30 * time.Second

// ErrNotTried says that the caller's context ended before COMMIT: the transaction was rolled back.
var ErrNotTried = errors.New("rolled back, since the context ended before COMMIT")

// Func runs fn and commits tx. It rolls back if fn fails or panics, or if ctx has ended before COMMIT.
func Func(ctx context.Context, tx pgx.Tx, fn func() error) error {
	defer func() { // does nothing after COMMIT
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
		defer cancel()
		_ = tx.Rollback(ending) // a connection that cannot roll back is closed, which does it too
	}()
	if err := fn(); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w: %w", ErrNotTried, err)
	}
	ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	return tx.Commit(ending)
}
