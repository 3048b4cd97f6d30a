package migration

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/pooler"
)

// A connection may lead through a pooler, which gives each transaction another session. So a setting or a lock may
// outlast its transaction only if keepsSession has reported true.
type connection struct {
	anydriver.Conn
	keepsSession func(context.Context) (bool, error)
}

func pgxConnection(conn *pgx.Conn) connection {
	return connection{Unprepared(conn), func(ctx context.Context) (bool, error) {
		return pooler.KeepsSession(ctx, conn)
	}}
}

// sqlConnection is for drivers other than pgx. They hide the process id of the handshake, by which pgx detects a pooler.
// So it opens a second connection, and checks that the two never share a Postgres process.
func sqlConnection(db *sql.DB, conn *sql.Conn) connection {
	backend := func(conn *sql.Conn) pooler.Backend {
		return func(ctx context.Context) (pid uint32, err error) {
			err = conn.QueryRowContext(ctx, pooler.BackendSQL).Scan(&pid)
			return pid, err
		}
	}
	return connection{anydriver.SQL{DB: conn}, func(ctx context.Context) (bool, error) {
		if db.Stats().MaxOpenConnections == 1 {
			return false, nil
		}
		connecting, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		other, err := db.Conn(connecting)
		if err != nil {
			return false, ctx.Err()
		}
		defer anydriver.Discard(other)
		return pooler.Separate(ctx, backend(conn), backend(other))
	}}
}

// Unprepared returns conn in a form that leaves no prepared statement in the session, whatever mode conn has.
func Unprepared(conn *pgx.Conn) anydriver.Conn {
	if conn.Config().DefaultQueryExecMode == pgx.QueryExecModeSimpleProtocol {
		return anydriver.Pgx{DB: conn}
	}
	return anydriver.Pgx{DB: execMode{conn}}
}

type execMode struct{ conn *pgx.Conn }

func (c execMode) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	return c.conn.Query(ctx, sql, append([]any{pgx.QueryExecModeExec}, args...)...)
}

func (c execMode) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	return c.conn.Exec(ctx, sql, append([]any{pgx.QueryExecModeExec}, args...)...)
}

// migrationSettings disable the statements' timeouts, because waiting for another migration or building an index takes minutes. Before
// a statement that could block writers, package tablelock takes its locks with a short timeout. A migration is never idle
// for long, so the idle timeouts free the locks of a client that has vanished.
const migrationSettings = `{"statement_timeout": "0", "lock_timeout": "0", "transaction_timeout": "0", "idle_session_timeout": "1min",
	"idle_in_transaction_session_timeout": "1min", "default_transaction_isolation": "read committed", "standard_conforming_strings": "on"}`

// beginMigration applies the settings that the server knows, until the transaction ends.
const beginMigration = `begin isolation level read committed;
select set_config(key, value, true) from json_each_text('` + migrationSettings + `') where current_setting(key, true) is not null`

// inTransaction runs do in a transaction with migrationSettings.
func (conn connection) inTransaction(ctx context.Context, do func() error) error {
	_, err := conn.Exec(ctx, beginMigration)
	if err != nil {
		err = fmt.Errorf("outbox: begin a migration's transaction: %w", err)
	} else if err = do(); err == nil {
		if _, err = conn.Exec(ctx, `commit`); err == nil {
			return nil
		}
		err = fmt.Errorf("outbox: commit a migration's transaction: %w", err)
	}
	_, _ = conn.Exec(context.WithoutCancel(ctx), `rollback`) // fails only on a broken connection
	return err
}

// swapSettings applies to the session the settings that the server knows, and returns their former values.
const swapSettings = `
with former as materialized (select key, value, current_setting(key, true) as was from json_each_text($1::text::json))
select json_object_agg(key, was)::text, count(set_config(key, value, false)) from former where was is not null`

// inSession runs do with migrationSettings, then restores the session's settings.
func (conn connection) inSession(ctx context.Context, do func() error) error {
	var former string
	if err := anydriver.QueryRow(ctx, conn, swapSettings, []any{migrationSettings}, &former, new(int)); err != nil {
		return fmt.Errorf("outbox: set up the session for migrations: %w", err)
	}
	err := do()
	// If do has failed, a failure here only repeats that the connection is broken.
	if _, restoreErr := conn.Exec(context.WithoutCancel(ctx), swapSettings, former); restoreErr != nil && err == nil {
		return fmt.Errorf("outbox: restore the session's settings: %w", restoreErr)
	}
	return err
}
