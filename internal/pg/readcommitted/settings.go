package readcommitted

import (
	"errors"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// DurableCommitSQL is an SQL expression that makes COMMIT wait for the local WAL flush. With synchronous_commit = off,
// a transaction is visible before it is flushed: an event could be handled, and a Postgres crash could then undo its
// transaction. To accept this risk, set jetmesh.synchronous_commit = off.
const DurableCommitSQL = `case when current_setting('synchronous_commit') = 'off' and coalesce(current_setting('jetmesh.synchronous_commit', true), '') <> 'off'
	then set_config('synchronous_commit', 'local', true) end`

// KeepAliveSQL is an SQL expression that makes Postgres end the session a minute after its client has vanished, and so
// free its locks. The usual default is over two hours. The setting stays for the session: it changes no result, and
// setting it in each transaction would cost six system calls.
const KeepAliveSQL = `case when current_setting('tcp_keepalives_idle')::int > 30 then set_config('tcp_keepalives_idle', '30', false)
	|| set_config('tcp_keepalives_interval', '10', false) || set_config('tcp_keepalives_count', '3', false) end`

// KeepsAlive is [KeepAliveSQL] as a condition that is always true.
const KeepsAlive = `(` + KeepAliveSQL + `) is distinct from ''`

// Overrides is an SQL expression that overrides the database's defaults until the transaction ends, so that nothing but
// [KeepAliveSQL] reaches a pool shared with the application or a proxy's session. It sets only what differs, which is
// cheaper.
//
// Short timeouts are raised, not removed: they still end a statement that hangs. Only transaction_timeout (Postgres 17)
// is switched off, since its timer is already running.
const Overrides = `concat(
	case when current_setting('datestyle') not like 'ISO%' then set_config('datestyle', 'ISO', true) end,
	case when current_setting('bytea_output') <> 'hex' then set_config('bytea_output', 'hex', true) end,
	case when current_setting('extra_float_digits') like '-%' then set_config('extra_float_digits', '1', true) end,
	case when current_setting('array_nulls') <> 'on' then set_config('array_nulls', 'on', true) end,
	case when current_setting('standard_conforming_strings') <> 'on' then set_config('standard_conforming_strings', 'on', true) end,
	case when current_setting('statement_timeout')::interval between '1ms' and '1min' then set_config('statement_timeout', '1min', true) end,
	case when current_setting('lock_timeout')::interval between '1ms' and '10s' then set_config('lock_timeout', '10s', true) end,
	case when current_setting('transaction_timeout', true) <> '0' then set_config('transaction_timeout', '0', true) end,
	` + DurableCommitSQL + `, ` + KeepAliveSQL + `)`

// LimitIdleSQL is an SQL expression that frees a transaction's locks if its client is frozen, or has vanished behind a proxy.
const LimitIdleSQL = `set_config('idle_in_transaction_session_timeout', '1min', true)`

// Settings is the first statement of a transaction that writes, and takes more than one round trip.
const Settings = `select ` + Overrides + `, ` + LimitIdleSQL

// ReadSettings is [Settings] for a transaction that only reads, and whose caller may take its time.
const ReadSettings = `select ` + Overrides + `,
	case when current_setting('idle_in_transaction_session_timeout')::interval between '1ms' and '1min'
		then set_config('idle_in_transaction_session_timeout', '1min', true) end`

// These options are for transactions that take more than one round trip. Each runs its settings with BEGIN.
var (
	Options  = options(pgx.ReadCommitted, "", Settings)
	ReadOnly = options(pgx.ReadCommitted, pgx.ReadOnly, ReadSettings)
	Snapshot = options(pgx.RepeatableRead, pgx.ReadOnly, ReadSettings) // all statements see the same rows
)

func options(level pgx.TxIsoLevel, access pgx.TxAccessMode, settings string) pgx.TxOptions {
	return pgx.TxOptions{IsoLevel: level, AccessMode: access, BeginQuery: "begin isolation level " + string(level) + " " + string(access) + "; " + settings}
}

// ResetIfReadOnly replaces the pool's connections if err says that the database is read-only. A session keeps its
// initial default_transaction_read_only and stays on the server that it connected to, so only a new session finds the
// database writable again. Connections that are in use finish their work first.
func ResetIfReadOnly(pool *pgxpool.Pool, err error) {
	if err == nil {
		return
	}
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code == pgerrcode.ReadOnlySQLTransaction {
		pool.Reset()
	}
}

// InIndexOrder is a statement that makes the rest of its transaction take rows in the order of an index. Statements
// that jump through an index need it. With stale statistics, Postgres expects a single row, and may read and sort all
// rows of another index for each jump.
const InIndexOrder = `select set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true), set_config('enable_sort', 'off', true),
	set_config('enable_incremental_sort', 'off', true), set_config('jit', 'off', true)`
