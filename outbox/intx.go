package outbox

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine/handlerdb"
	"jetmesh/internal/message/lineage"
	"jetmesh/internal/outbox/inbox"
	"jetmesh/internal/pg/lazytx"
	"jetmesh/internal/pg/pooler"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
)

// InTx runs fn in a transaction. It commits if fn returns nil, and rolls back otherwise or if ctx ends before COMMIT.
// COMMIT itself ignores ctx, but times out after 30 s. Only then, or if the connection breaks, is it unknown whether
// the transaction committed.
//
// In a handler that has a transaction on the same pool, InTx returns an error unless ctx comes from [Join] or [Apart].
// That includes [OnExhausted], and the participants and callbacks of flows. A wrapper counts as the pgx pool among its
// fields. For [NewORM], which sees no pool, the client and its copies count as the same pool.
//
// fn's context carries a trace id, which [mesh.TraceID] returns: that of ctx, or else a new one. The events, commands and
// flows of the transaction share it.
//
// With pgx, InTx wakes the sleeping relay after the commit, because notifying commits queue behind one another. It sends
// nothing to a relay that a write has just found awake. A failed wake-up is not reported: the events are committed, and
// the relay finds them within its poll interval. On a *pgxpool.Pool, InTx adds only one round trip: BEGIN is sent with
// fn's first statement, and the wake-up with COMMIT. So now() is the time of that first statement, and that statement
// reports a broken connection. See docs/reference/transactions.md.
//
// With database/sql or an ORM, InTx adds a statement that finds a failed transaction, which not every driver's Commit
// reports. Close all rows before fn returns.
//
// If the database is read-only, a client for a pool drops its connection, so that a later call finds the new primary. A
// client for an ORM cannot do that.
func (c Client[Tx]) InTx(ctx context.Context, fn func(ctx context.Context, tx Tx) error) error {
	traced := func(ctx context.Context, tx Tx) error {
		conn, err := c.conn(tx)
		if err == nil {
			err = inbox.PassSuffix(ctx, conn)
		}
		if err != nil {
			return err
		}
		return fn(conn.traced(ctx), tx)
	}
	handler, err := c.handlerToJoin(ctx)
	switch {
	case err != nil:
		return err
	case handler != nil:
		return handler.Join(context.WithValue(ctx, joinKey{}, nil), traced) // a nested InTx makes its own choice
	}
	return c.run(ctx, func(tx Tx) error { return traced(ctx, tx) })
}

// handlerToJoin returns the transaction that InTx joins, or nil if it begins its own.
func (c Client[Tx]) handlerToJoin(ctx context.Context) (*inbox.Running[Tx], error) {
	call := inbox.CallOf(ctx)
	if call == nil {
		return nil, nil
	}
	same, certain := inbox.Pool{Given: c.pool, Home: c.database(), Single: c.Core().Shared()}.Same(call.Pool())
	apart := handlerdb.WantsOwnTransaction(ctx)
	joins := ctx.Value(joinKey{}) != nil && !apart
	running, sameType := call.(*inbox.Running[Tx])
	switch {
	case joins && same && sameType:
		return running, nil
	case joins && (same || !certain):
		return nil, errCannotJoin
	case !same, call.Ended():
		return nil, nil
	case !apart:
		return nil, errInHandler
	case c.Core().Shared():
		return nil, errApartOnOneConnection
	}
	return nil, nil
}

var (
	errInHandler = errors.New("outbox: InTx was called in a handler that has a transaction on the same pool: " +
		"pass outbox.Join(ctx) to commit with the handler, or outbox.Apart(ctx) to commit at once, and again in each retry")
	errCannotJoin = errors.New("outbox: InTx cannot join the handler's transaction, because its client has another type of transaction or hides its pool: " +
		"use the handler's client, or pass outbox.Apart(ctx) to commit apart")
	errApartOnOneConnection = errors.New("outbox: InTx cannot commit apart from the handler, which uses the client's only connection: give the client a pool")
)

type joinKey struct{}

// Join returns a context with which [Client.InTx] joins the transaction of the handler that got ctx. Its function's work
// then commits or rolls back with the handler's. Outside such a handler, or on another pool, InTx begins a transaction as
// always. So a function that serves both requests and handlers can call:
//
//	box.InTx(outbox.Join(ctx), fn)
//
// fn runs in a savepoint: if it fails, only its own work is undone. The transaction keeps the handler's isolation level,
// and holds fn's locks and local settings until the handler ends. InTx returns an error if the handler has returned, if
// another goroutine has joined, or if its client may use the handler's pool but cannot take its transaction, as with a
// second client from [NewORM]. A nested InTx needs Join of the context that fn got.
func Join(ctx context.Context) context.Context { return context.WithValue(ctx, joinKey{}, true) }

// Apart returns a context with which [Client.InTx] commits apart from the transaction of the handler that got ctx. Its
// function's work survives the handler's rollback, and each retry repeats it. The transaction needs a second connection,
// and must not wait for a row that the handler has locked.
//
// Apart wins over [Join]. Sagas and their callbacks always commit apart.
func Apart(ctx context.Context) context.Context { return handlerdb.OwnTransaction(ctx) }

func (c Client[Tx]) run(ctx context.Context, fn func(Tx) error) error {
	if c.open == nil {
		return fmt.Errorf("outbox: %w", errNoDriver)
	}
	if err := c.schema.Check(); err != nil {
		return err
	}
	if c.begin == nil {
		return fmt.Errorf("outbox: %w", &mesh.FieldError{Field: "db", Reason: "of the client is nil: give it a pool"})
	}
	tx, err := c.begin(ctx)
	if err != nil {
		return fmt.Errorf("outbox: begin transaction: %w", err)
	}
	return tx.Run(ctx, fn)
}

// runTx is [Client.InTx] for a transaction that was begun on db.
func runTx(ctx context.Context, db Beginner, tx pgx.Tx, fn func(tx pgx.Tx) error) error {
	var wakes wakeUps
	own, wakesWithCommit := tx.(*lazytx.Tx)
	err := lazytx.Func(ctx, tx, func() error {
		err := fn(&ownedTx{Tx: tx, TxTrace: new(lineage.TxTrace), wakeUps: &wakes})
		if statements := wakes.statements(); len(statements) > 0 && wakesWithCommit {
			own.AfterCommit(limitWakeUp + strings.Join(statements, "; "))
		}
		return err
	})
	if err != nil {
		if pool, ok := db.(*pgxpool.Pool); ok {
			readcommitted.ResetIfReadOnly(pool, err)
		}
		return pooler.Explain(err)
	}
	if len(wakes) > 0 && !wakesWithCommit {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wakeTimeout)
		defer cancel()
		for _, statement := range wakes.statements() {
			db.Exec(ctx, statement)
		}
	}
	return nil
}

// beginOn begins a transaction. On pgx's own types it defers BEGIN to save a round trip. On other types it calls Begin,
// which may do more, such as setting a role.
func beginOn(ctx context.Context, db Beginner) (pgx.Tx, error) {
	switch db := db.(type) {
	case *pgxpool.Pool:
		return lazytx.OnPool(ctx, db)
	case *pgxpool.Conn:
		return lazytx.OnConn(ctx, db.Conn())
	case *pgx.Conn:
		return lazytx.OnConn(ctx, db)
	}
	return db.Begin(ctx)
}

// ownedTx is a transaction that [Client.InTx] opened.
type ownedTx struct {
	pgx.Tx
	*lineage.TxTrace
	wakeUps *wakeUps

	keptOpen       bool // see KeepOpen
	commitDeferred bool
}

// KeepOpen leaves the commit to [Client.InTx], even if Commit is called. A saga needs that, since it writes after its Save.
func (tx *ownedTx) KeepOpen() { tx.keptOpen = true }

// EndedByStatement reports whether COMMIT or ROLLBACK was sent as SQL. A saga asks after its Save.
func (tx *ownedTx) EndedByStatement() bool { return begunPgx{Tx: tx.Tx}.Ended() }

// Commit implements [pgx.Tx].
func (tx *ownedTx) Commit(ctx context.Context) error {
	if !tx.keptOpen {
		return tx.Tx.Commit(ctx)
	}
	tx.commitDeferred = true
	return nil
}

// Rollback does nothing after Commit, as in pgx.
func (tx *ownedTx) Rollback(ctx context.Context) error {
	if tx.commitDeferred {
		return pgx.ErrTxClosed
	}
	return tx.Tx.Rollback(ctx)
}

// Begin opens a savepoint. Writes in it also leave the relay's wake-up to [Client.InTx].
func (tx *ownedTx) Begin(ctx context.Context) (pgx.Tx, error) {
	nested, err := tx.Tx.Begin(ctx)
	if err != nil {
		return nil, err
	}
	return &ownedTx{Tx: nested, TxTrace: tx.TxTrace, wakeUps: tx.wakeUps}, nil
}
