package outbox

import (
	"context"
	"database/sql"
	"reflect"
	"runtime"
	"sync"
	"weak"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/pg/anydriver"
	"jetmesh/outbox/internal/inbox"
	"jetmesh/outbox/internal/store"
)

// onceDB returns the database of a handler made with [Once].
func (s Schema) onceDB(db Beginner) *inbox.DB[pgx.Tx] {
	o := &inbox.DB[pgx.Tx]{Schema: store.Schema(s), Pool: db, Explain: s.explainMissing}
	if isNil(db) {
		return o
	}
	o.Begin = func(ctx context.Context) (inbox.Transaction[pgx.Tx], error) {
		tx, err := beginOn(ctx, db)
		return onceTx{tx, db}, err
	}
	if conn := singleConn(db); conn != nil {
		o.Turn = connSemaphore(conn)
	}
	return o
}

// onceSQLDB returns the database of a handler made with [OnceSQL].
func (s Schema) onceSQLDB(db *sql.DB) *inbox.DB[*sql.Tx] {
	return &inbox.DB[*sql.Tx]{Schema: store.Schema(s), Pool: db, Explain: s.explainMissing, Begin: inbox.BeginSQL(db)}
}

// onceTx implements [inbox.Transaction] for pgx.
type onceTx struct {
	pgx.Tx
	db Beginner
}

func (t onceTx) Insert(ctx context.Context, n inbox.Note) (bool, string, error) {
	return n.InsertPgx(ctx, t.Tx)
}

// Noted needs no id, because pgx reads the answer to COMMIT.
func (onceTx) Noted(string) {}

func (t onceTx) AnyDriver() anydriver.Conn { return anydriver.Pgx{DB: t.Tx} }

func (t onceTx) Run(ctx context.Context, fn func(pgx.Tx) error) error {
	return runTx(ctx, t.db, t.Tx, fn)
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
