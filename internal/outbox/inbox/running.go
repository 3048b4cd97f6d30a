package inbox

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/travel"
	"jetmesh/internal/pg/anydriver"
)

// A Running is the transaction that a handler has got.
type Running[Tx any] struct {
	tx    Tx
	conn  anydriver.Conn
	pool  Pool
	ended atomic.Bool
	users sync.RWMutex // each Join holds a read lock, so that the handler's end waits for it
	top   level
}

// A level is the transaction or one of its savepoints. Only one savepoint at a time may begin in it, because a rollback
// would undo the other's work too.
type level struct{ taken atomic.Bool }

type levelKey[Tx any] struct{ of *Running[Tx] }

// whileRunning calls a handler, and meanwhile lets [CallOf] and [NoteWrite] find its transaction.
func (db *DB[Tx]) whileRunning(ctx context.Context, t Transaction[Tx], tx Tx, handler func() error) error {
	if err := PassSuffix(ctx, t.AnyDriver()); err != nil {
		return err
	}
	c := acquired[Tx](ctx)
	if c == nil {
		return handler()
	}
	r := &Running[Tx]{tx: tx, conn: t.AnyDriver(), pool: Pool{db.Pool, db.Home, db.Shared()}}
	c.wrote = &db.wrote
	c.wroteKeyless = &db.wroteKeyless
	c.running.Store(r)
	defer func() {
		r.users.Lock()
		defer r.users.Unlock()
		r.ended.Store(true)
	}()
	return handler()
}

// PassSuffix gives the suffix of a replayed clash, if ctx has one, to the SQL functions that the transaction calls.
func PassSuffix(ctx context.Context, tx anydriver.Conn) (err error) {
	if suffix := travel.Suffix(ctx); suffix != "" {
		_, err = tx.Exec(ctx, action.SetSuffix, string(suffix))
	}
	return err
}

// A Call is a [Running] of any transaction type.
type Call interface {
	Pool() Pool
	Ended() bool
}

// CallOf returns the transaction of the handler that got ctx, or nil.
func CallOf(ctx context.Context) Call {
	if c, ok := ctx.Value(connectionKey{}).(interface{ call() Call }); ok {
		return c.call()
	}
	return nil
}

func (c *connection[Tx]) call() Call {
	if r := c.running.Load(); r != nil {
		return r
	}
	return nil
}

// Pool returns the database of the handler's client.
func (r *Running[Tx]) Pool() Pool { return r.pool }

// Ended reports whether the handler has returned.
func (r *Running[Tx]) Ended() bool { return r.ended.Load() }

var (
	errJoinEnded = errors.New("outbox: InTx cannot join the transaction of a handler that has returned: call it before the handler returns, or pass outbox.Apart(ctx)")
	errJoinTaken = errors.New("outbox: another InTx has joined the handler's transaction and still runs: " +
		"pass its function's context to a nested InTx, and do not join from several goroutines at once")
)

// Join runs fn in a savepoint, so that a failure undoes fn's work and leaves the transaction usable.
func (r *Running[Tx]) Join(ctx context.Context, fn func(context.Context, Tx) error) error {
	outer, nested := ctx.Value(levelKey[Tx]{r}).(*level)
	if !nested {
		outer = &r.top
	}
	if !outer.taken.CompareAndSwap(false, true) {
		return errJoinTaken
	}
	defer outer.taken.Store(false)
	if !nested {
		r.users.RLock()
		defer r.users.RUnlock()
	}
	if r.Ended() {
		return errJoinEnded
	}
	return inSavepoint(ctx, r.conn, func() error { return fn(context.WithValue(ctx, levelKey[Tx]{r}, new(level)), r.tx) })
}

func inSavepoint(ctx context.Context, conn anydriver.Conn, fn func() error) (err error) {
	if _, err := conn.Exec(ctx, `savepoint jetmesh_join`); err != nil {
		return fmt.Errorf("outbox: join the handler's transaction: %w", err)
	}
	released := false
	defer func() { // also after a panic, which the handler may recover from
		if released {
			return
		}
		if failed := rollBackSavepoint(ctx, conn); failed != nil {
			err = errors.Join(err, failed)
		}
	}()
	if err := fn(); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	_, err = conn.Exec(ctx, `release savepoint jetmesh_join`)
	if anydriver.SQLState(err) == pgerrcode.InFailedSQLTransaction {
		return pgx.ErrTxCommitRollback
	}
	released = err == nil
	return err
}

func rollBackSavepoint(ctx context.Context, conn anydriver.Conn) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer cancel()
	_, err := conn.Exec(ctx, `rollback to savepoint jetmesh_join`)
	if err == nil {
		_, err = conn.Exec(ctx, `release savepoint jetmesh_join`)
	}
	return err
}
