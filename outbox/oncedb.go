package outbox

import (
	"context"
	"fmt"
	"reflect"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/engine/sibling"
	"jetmesh/outbox/internal/store"
)

// A onceDB is the database of a handler made with [Once]. It implements [sibling.Database].
type onceDB struct {
	db     Beginner
	schema Schema
	turn   chan struct{} // semaphore if db is a single connection; nil for a pool
	inbox  atomic.Pointer[string]
}

func newOnceDB(s Schema, db Beginner) *onceDB {
	o := &onceDB{db: db, schema: s}
	o.inbox.Store(new(store.Schema(s).InboxName("")))
	if isNil(db) {
		return o
	}
	if conn := singleConn(db); conn != nil {
		o.turn = connSemaphore(conn)
	}
	return o
}

func isNil(db Beginner) bool {
	v := reflect.ValueOf(db)
	return !v.IsValid() || v.Kind() == reflect.Pointer && v.IsNil()
}

// singleConn is the connection behind a *pgx.Conn, a *pgxpool.Conn, a pgx.Tx or a type that embeds one. It is nil for a
// pool.
func singleConn(db Beginner) *pgconn.PgConn {
	switch db := db.(type) {
	case interface{ PgConn() *pgconn.PgConn }:
		return db.PgConn()
	case interface{ Conn() *pgx.Conn }:
		if conn := db.Conn(); conn != nil {
			return conn.PgConn()
		}
	}
	return nil
}

// connSemaphores holds a semaphore for each single connection, shared by all subscriptions and meshes of the process.
var connSemaphores sync.Map

func connSemaphore(conn *pgconn.PgConn) chan struct{} {
	key := weak.Make(conn)
	turn, known := connSemaphores.LoadOrStore(key, make(chan struct{}, 1))
	if !known {
		runtime.AddCleanup(conn, connSemaphores.Delete, any(key))
	}
	return turn.(chan struct{})
}

func (o *onceDB) Shared() bool  { return o.turn != nil }
func (o *onceDB) Inbox() string { return *o.inbox.Load() }

// Acquire reserves a connection for one handler run. On a pool it begins a transaction, because a wrapper has no other
// way to hand out a connection. On a single connection it only takes the semaphore, because pgx closes a connection
// whose statement is cancelled.
func (o *onceDB) Acquire(ctx context.Context) sibling.Connection {
	c := new(onceConn)
	if o.turn == nil {
		c.begin(ctx, o.db)
		return c
	}
	select {
	case o.turn <- struct{}{}:
		c.turn = o.turn
	case <-ctx.Done():
		c.err = ctx.Err()
	}
	return c
}

// A onceConn is the result of [onceDB.Acquire].
type onceConn struct {
	tx   pgx.Tx // the open transaction; nil once the handler has taken it
	err  error
	turn chan struct{}
}

// begin turns a panic in a wrapper's Begin into an error, so that it fails the attempt instead of the process.
func (c *onceConn) begin(ctx context.Context, db Beginner) {
	defer func() {
		if p := recover(); p != nil {
			c.err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	c.tx, c.err = beginOn(ctx, db)
}

type onceConnKey struct{}

func (c *onceConn) Attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, onceConnKey{}, c)
}

// rollbackTimeout bounds the rollback of a transaction that no handler took. After a timeout the connection is closed.
const rollbackTimeout = 5 * time.Second

func (c *onceConn) Release() {
	if c.tx != nil && c.err == nil {
		ctx, cancel := context.WithTimeout(context.Background(), rollbackTimeout)
		defer cancel()
		_ = c.tx.Rollback(ctx)
	}
	if c.turn != nil {
		<-c.turn
	}
}

// begin takes the transaction that was acquired for this run, or begins one.
func (o *onceDB) begin(ctx context.Context) (pgx.Tx, error) {
	c, _ := ctx.Value(onceConnKey{}).(*onceConn)
	if c == nil || c.tx == nil && c.err == nil {
		return beginOn(ctx, o.db)
	}
	tx, err := c.tx, c.err
	c.tx, c.err = nil, nil
	return tx, err
}

// identify updates the inbox's name from the database that tx is in. It queries once per connection, because a pool may
// outlive a move of its database.
func (o *onceDB) identify(ctx context.Context, tx pgx.Tx) {
	const key = "jetmesh.home"
	conn := tx.Conn()
	if conn == nil {
		return
	}
	data := conn.PgConn().CustomData()
	home, known := data[key].(string)
	if !known {
		// Use a savepoint, so that a user who may not call the function can still handle events.
		_ = pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error {
			return tx.QueryRow(ctx, o.schema.SQL(`select {{schema}}.home()`)).Scan(&home)
		})
		data[key] = home
	}
	if name := store.Schema(o.schema).InboxName(home); name != o.Inbox() {
		o.inbox.Store(new(name))
	}
}
