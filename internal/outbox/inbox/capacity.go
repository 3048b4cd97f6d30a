package inbox

import (
	"database/sql"
	"reflect"

	"github.com/jackc/pgx/v5/pgxpool"
)

// outerCapacity is [DB.Capacity], but does not look into a user's wrapper.
func (db *DB[Tx]) outerCapacity() (pool any, connections int) {
	defer func() {
		if recover() != nil { // a user's type around a nil pool: its deliveries report that
			pool = db
			connections = 0
		}
	}()
	switch p := db.Pool.(type) {
	case *sql.DB:
		connections = p.Stats().MaxOpenConnections
		if under := poolUnder(p); under != nil && (connections == 0 || connections >= int(under.Stat().MaxConns())) {
			return under, int(under.Stat().MaxConns())
		}
	case interface{ Stat() *pgxpool.Stat }:
		connections = int(p.Stat().MaxConns())
	}
	if connections == 0 || !reflect.ValueOf(db.Pool).Comparable() {
		return db, connections
	}
	return db.Pool, connections
}

// Capacity returns an identity of the handler's pool, and its limit of connections. The limit is 0 for a single
// connection, a pool without a limit, or a type that hides its pool. A wrapper is identified by the pgx pool in it, or
// each wrapper's handlers would get a share of their own.
func (db *DB[Tx]) Capacity() (pool any, connections int) {
	pool, connections = db.outerCapacity()
	if inner := poolIn(reflect.Indirect(reflect.ValueOf(db.Pool))); inner != nil {
		return inner, connections
	}
	if pool == any(db) {
		return db.Home, connections
	}
	return pool, connections
}

// poolUnder returns the pool that stdlib.OpenDBFromPool was given, or nil. Neither package has a getter. If their
// fields change, the pool's size is unknown, and a test says so.
func poolUnder(db *sql.DB) *pgxpool.Pool {
	connector := reflect.ValueOf(db).Elem().FieldByName("connector")
	if connector.Kind() != reflect.Interface {
		return nil
	}
	return poolIn(connector.Elem())
}

// poolIn returns the first pool among a struct's fields, or nil.
func poolIn(v reflect.Value) *pgxpool.Pool {
	if v.Kind() != reflect.Struct {
		return nil
	}
	for _, field := range v.Fields() {
		if field.Type() == reflect.TypeFor[*pgxpool.Pool]() {
			return (*pgxpool.Pool)(field.UnsafePointer())
		}
	}
	return nil
}
