package inbox

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/identity"
	"jetmesh/internal/outbox/readmodel"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
)

// A Transaction is an open transaction of one driver. A handler sees it as a Tx.
type Transaction[Tx any] interface {
	// Insert is [Note.InsertPgx], or its form for database/sql.
	Insert(ctx context.Context, n Note) (first bool, inbox string, err error)
	// Noted gives the transaction its id, after another statement than Insert has inserted notes.
	Noted(Insertion)
	// Session is [handlerdb.Session.ID]. It is known once a note is inserted.
	Session() string
	// AnyDriver returns the transaction for a statement that does not depend on the driver.
	AnyDriver() anydriver.Conn
	// Run calls fn and commits, or rolls back if fn fails or panics. If a statement had failed and fn returns nil, the
	// error is [pgx.ErrTxCommitRollback]. If fn has ended the transaction, it is pgx.ErrTxClosed or sql.ErrTxDone.
	Run(ctx context.Context, fn func(Tx) error) error
	// Ended reports whether a statement has ended the transaction, if Run would take that for a commit.
	Ended() bool
	// FailedToBegin reports whether BEGIN has failed, if it was sent with the first statement.
	FailedToBegin() bool
	// Rollback ends a transaction that was not run.
	Rollback(ctx context.Context) error
}

// A DB is the database of a handler made with outbox.Handle or outbox.HandleBatch. It implements [handlerdb.Database].
type DB[Tx any] struct {
	Schema  store.Schema
	Pool    any                                            // the database as the user gave it, for Capacity
	Home    any                                            // comparable; the same for all clients of one database, as far as that is known
	Begin   func(context.Context) (Transaction[Tx], error) // nil if the user gave no database
	Turn    chan struct{}                                  // semaphore of a single connection; nil for a pool
	Explain func(error) error                              // adds the remedy to an error of Postgres
	Before  func(context.Context, Tx) error                // runs before the function of [OnExhausted]

	model  atomic.Pointer[readmodel.Model] // nil unless the consumer has outbox.OnReset
	inbox  atomic.Pointer[string]
	outage atomic.Pointer[string] // why Postgres is out of reach; nil if it is not

	warnedAt            atomic.Pointer[time.Time] // of a database that refuses the handlers
	wrote, wroteKeyless atomic.Bool
}

// Bind gives the subscription its database. Invalid arguments are reported at start, beside the subscription's other
// settings.
func (db *DB[Tx]) Bind(sub mesh.Subscription) mesh.Subscription {
	if err := db.Schema.Check(); err != nil {
		sub = sub.Invalid(err)
	}
	if db.Begin == nil {
		sub = sub.Invalid(&mesh.FieldError{Field: "db", Reason: "of the handler's outbox client is nil: give it a pool"})
	}
	db.inbox.Store(new(identity.InboxName(db.Schema, "")))
	return engine.InDatabase(sub, db)
}

func (db *DB[Tx]) Shared() bool  { return db.Turn != nil }
func (db *DB[Tx]) Inbox() string { return *db.inbox.Load() }

// Name implements [handlerdb.Database].
func (db *DB[Tx]) Name() string {
	name, _ := names.Load(db.Inbox())
	text, _ := name.(string)
	return text
}

// Transact runs fn in a transaction that has no note. On a single connection it takes its turn among the handlers.
func (db *DB[Tx]) Transact(ctx context.Context, fn func(Tx, anydriver.Conn) error) (err error) {
	c := db.Acquire(ctx)
	defer c.Release()
	t, err := db.take(c.Attach(ctx))
	if err != nil {
		return err
	}
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	if err := t.Run(ctx, func(tx Tx) error { return fn(tx, t.AnyDriver()) }); err != nil {
		return db.Explain(err)
	}
	return nil
}

// Handler returns a handler that calls fn once for each action. It returns nil for a nil fn, which the mesh reports.
func Handler[T, Tx any](db *DB[Tx], fn func(context.Context, Tx, mesh.Delivery[T]) error) func(context.Context, mesh.Delivery[T]) error {
	if fn == nil {
		return nil
	}
	return func(ctx context.Context, d mesh.Delivery[T]) error {
		db.noteIfSuperseded(&d.Event, d.Note)
		return db.once(ctx, noteOf(ctx, db.Schema, d.Subscription, &d.Event), d.Note, func(tx Tx) error { return fn(ctx, tx, d) })
	}
}

// maxInsertTries bounds the tries of a transaction whose insert into the inbox has a serialization failure.
const maxInsertTries = 3

func (db *DB[Tx]) once(ctx context.Context, n Note, log func(string), fn func(Tx) error) (err error) {
	var call handlerCall[Tx]
	defer db.recoverAfterCommit(ctx, &call, &err)
	for try := 1; ; try++ {
		t, err := db.take(ctx)
		if err != nil {
			return db.beforeHandler(ctx, fmt.Errorf("outbox: begin transaction: %w", err))
		}
		noted, known, done := false, false, false
		var found foundNotes
		err = t.Run(ctx, func(tx Tx) error {
			handlerdb.BeforeNote(ctx)
			first, inbox, err := insertEither(ctx, t, &n)
			switch {
			case err != nil:
			case first:
				err = handlerdb.AfterNote(ctx, ctx)
			default:
				found, err = readFound(ctx, t.AnyDriver(), n)
			}
			if err != nil {
				return n.Failed(db.Explain(err))
			}
			var run readmodel.Run
			if first {
				handlerdb.AwaitRate(ctx)
				if handlerdb.IsWithdrawn(ctx) {
					return errWithdrawn
				}
				if err := db.checkMark(ctx, t, handlerdb.RecallOf(ctx)); err != nil {
					return err
				}
				if first, err = db.passFence(ctx, t.AnyDriver(), n); err != nil {
					return err
				}
				if _, err := n.setApart(ctx, ctx, t.AnyDriver(), log); err != nil {
					return err
				}
				if run, err = db.model.Load().Enter(ctx, t.AnyDriver()); err != nil {
					return err
				}
			}
			noted = true
			known = !first
			db.learnName(inbox)
			if !run.Takes(n.Event) {
				log(readmodel.Superseded)
			} else if first {
				call.run(ctx, t, n, func() error {
					return db.whileRunning(ctx, t, tx, func() error { return fn(tx) })
				})
			}
			done = call.failure == nil
			return call.failure
		})
		switch {
		case known && handlerdb.FollowsEarlyCommit(ctx):
			return errStillNoted
		case err == nil && !call.ended, known: // an earlier run has committed, whatever becomes of this transaction
			n.report(ctx, !known, found)
			return nil
		case !noted && try < maxInsertTries && store.SQLState(err) == pgerrcode.SerializationFailure:
			// Above read committed, a concurrent transaction's inbox row is invisible. The next try sees it.
		case !noted:
			return db.beforeNote(ctx, t, err)
		case call.ended, done && isClosed(err):
			_, err = db.resultOfEnded(ctx, n, call.failure)
			if err == nil {
				n.report(ctx, true, nil)
			}
			return err
		case errors.Is(err, pgx.ErrTxCommitRollback):
			return fmt.Errorf("outbox: the handler of event %s succeeded although a statement of its transaction had failed: return that error: %w", n.Event.ID, err)
		case done:
			return fmt.Errorf("outbox: commit the handler's transaction for event %s: %w", n.Event.ID, err)
		default:
			return err
		}
	}
}

// learnName keeps the inbox's name that an insert has returned, if any.
func (db *DB[Tx]) learnName(inbox string) {
	if inbox != "" && inbox != db.Inbox() {
		db.inbox.Store(new(inbox))
	}
}

// Failed wraps the error of inserting the note.
func (n Note) Failed(err error) error {
	return fmt.Errorf("outbox: note event %s in the inbox: %w", n.Event.ID, err)
}

// Acquire reserves a connection for one handler run. On a pool it begins a transaction, because a wrapper has no other
// way to hand out a connection. On a single connection it only takes the semaphore, because pgx closes a connection
// whose statement is cancelled.
func (db *DB[Tx]) Acquire(ctx context.Context) handlerdb.Connection {
	c := new(connection[Tx])
	if db.Turn == nil {
		c.begin(ctx, db)
		return c
	}
	select {
	case db.Turn <- struct{}{}:
		c.turn = db.Turn
	case <-ctx.Done():
		c.err = ctx.Err()
	}
	return c
}

// take returns the transaction that was acquired for this run, or begins one.
func (db *DB[Tx]) take(ctx context.Context) (Transaction[Tx], error) {
	c := acquired[Tx](ctx)
	if c == nil || c.tx == nil && c.err == nil {
		return db.begin(ctx)
	}
	tx, err := c.tx, c.err
	c.tx, c.err = nil, nil
	return tx, err
}

// A connection is the result of [DB.Acquire].
type connection[Tx any] struct {
	tx      Transaction[Tx] // the open transaction; nil once the handler has taken it
	running atomic.Pointer[Running[Tx]]
	err     error
	turn    chan struct{}

	wrote, wroteKeyless *atomic.Bool
}

// acquired returns the connection of the handler that got ctx, or nil.
func acquired[Tx any](ctx context.Context) *connection[Tx] {
	c, _ := ctx.Value(connectionKey{}).(*connection[Tx])
	return c
}

// begin turns a panic in a wrapper's Begin into an error, so that it fails the attempt instead of the process.
func (c *connection[Tx]) begin(ctx context.Context, db *DB[Tx]) {
	defer func() {
		if p := recover(); p != nil {
			c.err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	c.tx, c.err = db.awaitBegin(ctx)
}

type connectionKey struct{}

func (c *connection[Tx]) Attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, connectionKey{}, c)
}

// rollbackTimeout bounds the rollback of a transaction that no handler took. After a timeout the connection is closed.
const rollbackTimeout = 5 * time.Second

func (c *connection[Tx]) Release() {
	if c.tx != nil && c.err == nil {
		ctx, cancel := context.WithTimeout(context.Background(), rollbackTimeout)
		defer cancel()
		_ = c.tx.Rollback(ctx)
	}
	if c.turn != nil {
		<-c.turn
	}
}
