package inbox

import (
	"database/sql"
	"reflect"

	"github.com/jackc/pgx/v5/pgxpool"
)

// Capacity returns an identity of the handler's pool, and its limit of connections. The limit is 0 for a single
// connection, a pool without a limit, or a type that hides its pool.
func (db *DB[Tx]) Capacity() (pool any, connections int) {
	switch p := db.Pool.(type) {
	case *sql.DB:
		connections = p.Stats().MaxOpenConnections
	case interface{ Stat() *pgxpool.Stat }:
		connections = int(p.Stat().MaxConns())
	}
	if connections == 0 || !reflect.ValueOf(db.Pool).Comparable() {
		return db, connections
	}
	return db.Pool, connections
}
