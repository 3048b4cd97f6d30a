package inbox

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/engine/invoke"
	"jetmesh/mesh"
)

const leaveTxOpen = "remove its Commit and Rollback, since jetmesh ends tx"

// An earlyCommit is the failure of an event whose note was committed, although its work may be incomplete.
type earlyCommit string

var errStillNoted = mesh.Permanent(earlyCommit("a replay does not call the handler"))

func (e earlyCommit) ErrorCode() string { return invoke.CodeCommittedEarly }

func (e earlyCommit) Error() string {
	return "outbox: the handler committed tx and then failed. Finish the event by hand and skip it, " +
		"or mark it as done and repeat it with `jetmesh subs resend --owner --forget-notes`; " + string(e)
}

func failedAfterCommit(failure string) error {
	return mesh.Permanent(earlyCommit(leaveTxOpen + ". It failed with: " + failure))
}

// A handlerCall records how a handler left its transaction.
type handlerCall[Tx any] struct {
	note     Note // one that the transaction has inserted
	returned bool
	failure  error
	ended    bool // the handler has committed or rolled back
}

func (c *handlerCall[Tx]) run(ctx context.Context, t Transaction[Tx], n Note, handler func() error) {
	c.note = n
	defer func() {
		if c.returned && c.failure == nil {
			c.ended = t.Ended()
			handlerdb.NoteCommitting(ctx)
		} else {
			c.ended = hasEnded(ctx, t)
		}
	}()
	c.failure = handler()
	c.returned = true
}

// recoverAfterCommit turns the panic of a handler that has committed into a result, since a retry would find the note
// and succeed. Any other panic goes on. It must be deferred.
func (db *DB[Tx]) recoverAfterCommit(ctx context.Context, c *handlerCall[Tx], result *error) {
	if c.returned || !c.ended {
		return
	}
	if committed, _ := db.hasNote(ctx, c.note); committed {
		*result = failedAfterCommit(fmt.Sprintf("panic: %v\n%s", recover(), debug.Stack()))
	}
}

// isClosed reports whether err says that a transaction had already ended.
func isClosed(err error) bool {
	return errors.Is(err, pgx.ErrTxClosed) || errors.Is(err, sql.ErrTxDone)
}

// withGrace lets a check run after the handler's timeout, well within the time after which the handler is abandoned.
func withGrace(ctx context.Context) (context.Context, context.CancelFunc) {
	if ctx.Err() == nil {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(context.WithoutCancel(ctx), 500*time.Millisecond)
}

// hasEnded reports whether a handler that failed has ended its transaction. Its notes have given an open one an id.
func hasEnded[Tx any](ctx context.Context, t Transaction[Tx]) bool {
	ctx, cancel := withGrace(ctx)
	defer cancel()
	open, err := t.AnyDriver().Exec(ctx, `select 1 where pg_current_xact_id_if_assigned() is not null`)
	return isClosed(err) || err == nil && open == 0
}

// resultOfEnded returns the result of a handler that ended its own transaction, which held the note n, and then returned
// failure, which may be nil. lost means that it failed after a commit, so that a retry would pass over its events.
func (db *DB[Tx]) resultOfEnded(ctx context.Context, n Note, failure error) (lost bool, result error) {
	committed, err := db.hasNote(ctx, n)
	switch {
	case committed && failure == nil:
		return false, nil
	case committed:
		return true, failedAfterCommit(failure.Error())
	case failure != nil:
		return false, failure
	case err != nil:
		return false, fmt.Errorf("outbox: the handler ended tx; %s: %w", leaveTxOpen, err)
	}
	return false, errors.New("outbox: the handler rolled tx back and returned nil; " + leaveTxOpen)
}

// hasNote finds out by an insert, because a handler's user may not read the inbox.
func (db *DB[Tx]) hasNote(ctx context.Context, n Note) (bool, error) {
	ctx, cancel := withGrace(ctx)
	defer cancel()
	t, err := db.Begin(ctx)
	if err != nil {
		return false, err
	}
	defer func() { _ = t.Rollback(ctx) }()
	first, _, err := insertEither(ctx, t, &n)
	return err == nil && !first, err
}
