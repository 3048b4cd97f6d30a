package sqltx

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"

	"jetmesh/internal/pg/anydriver"
)

// OnPool begins a transaction on one of db's connections.
func OnPool(ctx context.Context, db *sql.DB) (*Tx[*sql.Tx], error) {
	// After a restart of Postgres every idle connection is broken, and only BEGIN finds that out.
	for spare := db.Stats().OpenConnections; ; spare-- {
		conn, err := db.Conn(ctx)
		if err != nil {
			return nil, err
		}
		t, err := Begin(ctx, func(ctx context.Context) (*sql.Tx, error) { return conn.BeginTx(ctx, nil) },
			func(tx *sql.Tx) anydriver.SQLMethods { return tx })
		if err == nil {
			t.held = conn
			return t, nil
		}
		anydriver.Discard(conn)
		if spare == 0 || ctx.Err() != nil {
			return nil, err
		}
	}
}

// Begin begins a transaction of any type. ctx bounds only the beginning: begin gets a context that ends with the
// transaction. expose returns the value that runs statements, commits and rolls back.
func Begin[T any](ctx context.Context, begin func(context.Context) (T, error), expose func(T) anydriver.SQLMethods) (t *Tx[T], err error) {
	own, interrupt := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, interrupt)()
	defer func() {
		if t == nil {
			interrupt() // database/sql rolls back whatever was begun
		}
	}()
	value, err := begin(own)
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	exposed := expose(value)
	conn, err := anydriver.SQLTx(exposed)
	if err != nil {
		return nil, fmt.Errorf("the ORM's SQLTx %w", err)
	}
	return &Tx[T]{Conn: conn, value: value, end: exposed.(driver.Tx), interrupt: interrupt}, nil
}
