package outbox

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"reflect"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/engine/travel"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/outbox/inbox"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/sqltx"
	"jetmesh/mesh"
)

// A Client is a service's way into its outbox: a database, a schema, and the type Tx of the service's transactions.
// Make one with [New], [NewSQL] or [NewORM]. It holds no resource, may be copied, and is safe for concurrent use.
//
// Its methods take any transaction of its database, whoever began it. Only [Client.InTx] and handlers begin their own.
type Client[Tx any] struct {
	schema Schema
	open   func(Tx) (txConn, error)
	begin  func(context.Context) (inbox.Transaction[Tx], error) // nil without a database
	pool   any                                                  // the database as the user gave it; nil for an ORM
	turn   chan struct{}                                        // the semaphore of a single connection; nil for a pool
	self   *byte                                                // tells the client and its copies from others

	headers travel.List
	invalid error // of headers
	before  []func(context.Context, Tx) error
}

// New returns a client for pgx. db is a pool or a wrapper of one. It may be nil if the client only writes in the
// caller's transactions.
//
// db may also be a *pgx.Conn, a *pgxpool.Conn or a pgx.Tx. Handlers that share one take turns, across subscriptions,
// and a warning is logged. Nothing else may use that connection meanwhile. Once it breaks, as it does when a statement
// times out, every attempt fails.
func New(db Beginner) Client[pgx.Tx] {
	c := Client[pgx.Tx]{schema: DefaultSchema, open: openPgx, pool: db, self: new(byte)}
	if isNil(db) {
		return c
	}
	c.begin = func(ctx context.Context) (inbox.Transaction[pgx.Tx], error) {
		tx, err := beginOn(ctx, db)
		return begunPgx{tx, db}, err
	}
	if conn := singleConn(db); conn != nil {
		c.turn = connSemaphore(conn)
	}
	return c
}

// NewSQL returns a client for database/sql. It is tested with the drivers github.com/jackc/pgx/v5/stdlib,
// github.com/lib/pq and bun's pgdriver, and returns their errors. db may be nil as for [New].
//
// Each running handler holds one of db's connections. database/sql keeps only two idle connections by default, so call
// SetMaxIdleConns with the subscriptions' Concurrency.
func NewSQL(db *sql.DB) Client[*sql.Tx] {
	c := Client[*sql.Tx]{schema: DefaultSchema, open: func(tx *sql.Tx) (txConn, error) { return openSQL(tx) }, pool: db}
	if db != nil {
		c.begin = func(ctx context.Context) (inbox.Transaction[*sql.Tx], error) {
			tx, err := sqltx.OnPool(ctx, db)
			return &inbox.SQL[*sql.Tx]{Tx: tx}, err
		}
	}
	return c
}

// NewORM returns a client for a library that is built on database/sql. begin begins the library's transaction, and must
// pass its context on. sqlTx returns the transaction's [SQLTx]. For GORM:
//
//	box := outbox.NewORM(
//		func(ctx context.Context) (*gorm.DB, error) { tx := db.WithContext(ctx).Begin(); return tx, tx.Error },
//		func(tx *gorm.DB) outbox.SQLTx { return tx.Statement.ConnPool },
//	)
//
// The client commits and rolls back with the methods of the SQLTx, so the hooks of ent and bun run. It sets savepoints
// in SQL. docs/guide/stack.md has the lines for other libraries. begin may be nil, like the db of [New].
func NewORM[Tx any](begin func(context.Context) (Tx, error), sqlTx func(Tx) SQLTx) Client[Tx] {
	c := Client[Tx]{schema: DefaultSchema, self: new(byte)}
	if sqlTx == nil {
		return c
	}
	c.open = func(tx Tx) (txConn, error) {
		if isNil(tx) {
			return openSQL(nil)
		}
		return openSQL(sqlTx(tx))
	}
	if begin != nil {
		c.begin = func(ctx context.Context) (inbox.Transaction[Tx], error) {
			tx, err := sqltx.Begin(ctx, begin, func(tx Tx) anydriver.SQLMethods { return sqlTx(tx) })
			return &inbox.SQL[Tx]{Tx: tx}, err
		}
	}
	return c
}

// WithSchema returns a client for the outbox in another schema. "" means [DefaultSchema].
func (c Client[Tx]) WithSchema(s Schema) Client[Tx] {
	c.schema = cmp.Or(s, DefaultSchema)
	return c
}

// Schema returns the schema of the client's outbox.
func (c Client[Tx]) Schema() Schema { return c.schema }

var errNoDriver = &mesh.FieldError{Field: "client", Reason: "has no driver: make it with outbox.New, NewSQL, or NewORM with both functions"}

// conn checks the client and the caller's transaction.
func (c Client[Tx]) conn(tx Tx) (txConn, error) {
	if c.open == nil {
		return txConn{}, fmt.Errorf("outbox: %w", errNoDriver)
	}
	conn, err := c.open(tx)
	return conn, cmp.Or(err, c.schema.Check(), c.invalid)
}

// database is equal for all clients of one pool. Where the pool is hidden, it is equal for a client's copies.
func (c Client[Tx]) database() any {
	if c.pool != nil && reflect.ValueOf(c.pool).Comparable() {
		return c.pool
	}
	return c.self
}

// advised lets a test kit that owns the database get the advice of a call.
func (c Client[Tx]) advised(ctx context.Context) context.Context { return advice.On(ctx, c.database()) }

// A Beginner begins transactions and runs statements. *pgxpool.Pool, *pgxpool.Conn, *pgx.Conn and pgx.Tx implement it.
type Beginner interface {
	Begin(ctx context.Context) (pgx.Tx, error)
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
}
