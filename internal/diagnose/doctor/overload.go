package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

const (
	connectionsAdvice = "close idle connections (see pg_stat_activity), shrink the services' pools, or raise max_connections or the connection limit of the role or database"
	diskAdvice        = "free or enlarge the disk of Postgres; postgres.replication_slots and outbox.table may show what fills it"
)

// overloadAdvice returns the remedy for an error from a Postgres that is running but short of a resource. It returns ""
// for other errors.
func overloadAdvice(err error) string {
	var pg *pgconn.PgError
	if !errors.As(err, &pg) {
		return ""
	}
	switch {
	case pg.Code == pgerrcode.TooManyConnections:
		return "Postgres is running, but has no free connection: " + connectionsAdvice
	case strings.Contains(pg.Message, "max_client_conn"):
		return "pgbouncer has no free connection: shrink the services' pools, or raise max_client_conn"
	case pg.Code == pgerrcode.DiskFull, strings.Contains(pg.Message, "No space left on device"):
		return diskAdvice
	case pg.Code == pgerrcode.OutOfMemory:
		return "Postgres is out of memory: see its log"
	case pg.Code == pgerrcode.CannotConnectNow:
		return "Postgres is starting, recovering or stopping. If that lasts, see its log: it cannot recover on a full disk"
	case pg.Code == pgerrcode.LockNotAvailable:
		return "a table is locked: see postgres.locks"
	}
	return ""
}

// checkConnections warns when Postgres is close to its connection limit. It reads one row per session.
var checkConnections = check{"postgres.connections", func(ctx context.Context, e *examination) ([]Finding, error) {
	const query = `select (sum(count(*)) over ())::int, current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int,
			count(*), usename::text, coalesce(application_name, '')
		from pg_stat_activity where datname is not null and usename is not null group by 4, 5 order by 3 desc limit 1`
	var used, limit, largest int
	var user, application string
	if err := e.read(ctx, func(tx pgx.Tx) error {
		return tx.QueryRow(ctx, query).Scan(&used, &limit, &largest, &user, &application)
	}); err != nil {
		return nil, err
	}
	f := ok("%d of %d in use, %d by user %s, application %q", used, limit, largest, user, application).fact("used", used).fact("limit", limit)
	if used*10 >= limit*9 {
		f = f.level(Warning, connectionsAdvice)
	}
	return []Finding{f}, nil
}}

// checkDisk detects a full disk by making Postgres write a temporary file of about 1 MB, which even a read-only user
// may do. SQL cannot query free space.
var checkDisk = check{"postgres.disk", func(ctx context.Context, e *examination) ([]Finding, error) {
	err := e.read(ctx, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `select set_config('work_mem', '64kB', true), set_config('temp_tablespaces', '', true)`); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, `select count(*) from generate_series(1, 75000)`)
		return err
	})
	var pg *pgconn.PgError
	switch {
	case errors.As(err, &pg) && pg.Code == pgerrcode.DiskFull:
		return []Finding{ok("the disk is full: %s", pg.Message).level(Error, diskAdvice)}, nil
	case errors.As(err, &pg) && pg.Code == pgerrcode.ConfigurationLimitExceeded:
		return []Finding{ok("not checked: temp_file_limit forbids the test file")}, nil
	case err != nil:
		return nil, err
	}
	return []Finding{ok("accepts writes")}, nil
}}

// checkStandby reports commits that wait for a synchronous standby. Only a monitoring user sees the waits of others.
var checkStandby = check{"postgres.standby", func(ctx context.Context, e *examination) ([]Finding, error) {
	const query = `select names, names <> '' and (
			current_setting('synchronous_commit') not in ('off', 'local') and not pg_is_in_recovery() and not exists (select from pg_stat_replication)
			or exists (select from pg_stat_activity where wait_event = 'SyncRep' and query_start < now() - interval '5 s'))
		from current_setting('synchronous_standby_names') names`
	var names string
	var waits bool
	err := e.read(ctx, func(tx pgx.Tx) error { return tx.QueryRow(ctx, query).Scan(&names, &waits) })
	if !waits {
		return nil, err
	}
	return []Finding{ok("commits wait for a synchronous standby that does not answer: %s", names).
		level(Error, "bring the standby back, or remove it from synchronous_standby_names")}, nil
}}

// A lockHolder is a transaction whose lock blocks access to an outbox table.
type lockHolder struct {
	PID                      int // 0 for a prepared transaction
	Table, Mode              string
	StopsReaders             bool
	User, Application, State string
	Began                    float64 // transaction start in Unix seconds; 0 if hidden from this user
	Seconds                  float64 // time since Began
}

// selectBlockers finds the holders of table locks that block writers, and of any lock that another session is waiting
// for.
const selectBlockers = `
with locks as materialized (
	select l.pid, l.locktype, l.mode, l.granted, c.relname::text
	from pg_locks l join pg_class c on c.oid = l.relation join pg_namespace n on n.oid = c.relnamespace
	where n.nspname = $1 and c.relkind = 'r' and l.database = (select oid from pg_database where datname = current_database())
), owners (pid, relname, mode, stops_readers, rank) as (
	select coalesce(pid, 0), relname, mode, mode = 'AccessExclusiveLock', 1 from locks
	where granted and locktype = 'relation' and mode in ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')
	union
	select owner, relname, case locktype when 'tuple' then 'a row lock' else 'a lock that others wait for' end,
		locktype = 'relation' and mode = 'AccessExclusiveLock', 2
	from (select distinct on (relname, locktype, mode) * from locks where granted = (locktype = 'tuple')) waiters, unnest(pg_blocking_pids(pid)) owner
	where not exists (select from locks w where w.pid = owner and not w.granted)
)
select distinct on (o.pid) o.pid, o.relname, o.mode, o.stops_readers, coalesce(a.usename::text, ''), coalesce(a.application_name, ''), coalesce(a.state, ''),
	coalesce(extract(epoch from a.xact_start), 0)::float8, coalesce(extract(epoch from clock_timestamp() - a.xact_start), 0)::float8
from owners o left join pg_stat_activity a on a.pid = o.pid
order by o.pid, o.stops_readers desc, o.rank, o.relname limit 10`

// checkLocks reports transactions that block the outbox. It reads no outbox table, so no lock can block the check
// itself. It samples twice, since short locks are normal.
var checkLocks = check{"postgres.locks", func(ctx context.Context, e *examination) ([]Finding, error) {
	before, err := e.blockers(ctx)
	var now []lockHolder
	if err == nil && len(before) > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(min(time.Second, e.Timeout/4)):
		}
		now, err = e.blockers(ctx)
	}
	var findings []Finding
	for _, b := range now {
		if slices.ContainsFunc(before, func(a lockHolder) bool { return a.PID == b.PID && a.Began == b.Began }) {
			e.tableLocked = e.tableLocked || b.StopsReaders
			findings = append(findings, b.finding())
		}
	}
	if err == nil && len(findings) == 0 {
		findings = append(findings, ok("no lock is blocking the outbox"))
	}
	return findings, err
}}

func (e *examination) blockers(ctx context.Context) (list []lockHolder, err error) {
	err = e.read(ctx, func(tx pgx.Tx) error {
		rows, err := tx.Query(ctx, selectBlockers, string(e.Schema))
		if err == nil {
			list, err = pgx.CollectRows(rows, pgx.RowToStructByPos[lockHolder])
		}
		return err
	})
	return list, err
}

func (b lockHolder) finding() Finding {
	owner := fmt.Sprintf("process %d (user %s, application %q)", b.PID, b.User, b.Application)
	advice := fmt.Sprintf("let that transaction finish, or end it: select pg_terminate_backend(%d)", b.PID)
	if b.PID == 0 {
		owner = "a prepared transaction"
		advice = "find its gid in pg_prepared_xacts, then run `commit prepared 'GID'` or `rollback prepared 'GID'`"
	}
	level := Error
	if b.Mode == "a row lock" && b.Table != "meta" { // other rows are unaffected, but meta's row holds the relay's lease
		level = Warning
	}
	f := ok("%s holds %s", owner, b.Mode).level(level, "%s", advice).fact("pid", b.PID).fact("user", b.User).fact("application", b.Application)
	f.Subject = b.Table
	if b.Began > 0 {
		f.Found += fmt.Sprintf("; %s, started %s ago", b.State, formatAge(time.Duration(b.Seconds*float64(time.Second))))
	}
	if b.StopsReaders {
		f.Found += "; the outbox's tables are not checked"
	}
	return f
}
