package relay

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// readSettings applies to a whole connection the settings that package readcommitted and forceGenericPlan apply to a
// transaction. It skips settings that an older Postgres lacks. It sets nothing behind a proxy, which may hand the session
// to other clients; a proxy shows by a backend pid other than $1.
const readSettings = `
select set_config(name, value, false) from (values
	('default_transaction_isolation', 'read committed'), ('datestyle', 'ISO'), ('bytea_output', 'hex'), ('standard_conforming_strings', 'on'),
	('statement_timeout', '1min'), ('lock_timeout', '0'), ('transaction_timeout', '0'), ('idle_session_timeout', '0'),
	('enable_seqscan', 'off'), ('enable_bitmapscan', 'off'), ('enable_sort', 'off'), ('enable_incremental_sort', 'off'), ('jit', 'off'),
	('plan_cache_mode', 'force_generic_plan')
) s (name, value) where current_setting(name, true) is not null and pg_backend_pid() = $1::bigint`

// applyReadSettings reports false behind a proxy.
func applyReadSettings(ctx context.Context, conn *pgx.Conn) (direct bool, err error) {
	tag, err := conn.Exec(ctx, readSettings, int64(conn.PgConn().PID()))
	return tag.RowsAffected() > 0, err
}

// openReadConn takes a connection out of the pool for reading new rows. On it a read is one statement instead of five,
// which lowers the latency of every event. Behind a proxy it returns nil, and reads use the pool.
func (l *lease) openReadConn(ctx context.Context) (*pgx.Conn, error) {
	r := l.relay
	ctx, cancel := context.WithTimeout(ctx, r.tuning.ReadTimeout)
	defer cancel()
	pooled, err := r.db.Pool.Acquire(ctx)
	if err != nil {
		return nil, fmt.Errorf("connect to Postgres: %w", err)
	}
	conn := pooled.Hijack()
	direct, err := applyReadSettings(ctx, conn)
	if err == nil && !direct {
		closeConn(conn)
		return nil, nil
	}
	if err == nil {
		err = l.checkServer(ctx, conn)
	}
	if err != nil {
		closeConn(conn)
		return nil, fmt.Errorf("set up the connection for reading: %w", err)
	}
	return conn, nil
}

// checkServer fails unless a connection leads to the server that has the lease. After a failover the pool may still hold
// connections to the former primary, which never shows a new row.
func (l *lease) checkServer(ctx context.Context, conn *pgx.Conn) error {
	check := l.fenced(l.renewInterval())
	check.Queue("commit")
	return fenceError(conn.SendBatch(ctx, check).Close())
}

func closeConn(conn *pgx.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	conn.Close(ctx)
}
