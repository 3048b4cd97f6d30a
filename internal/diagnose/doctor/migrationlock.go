package doctor

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// selectIdleMigrators finds idle sessions with one of the two locks of a migration. A running migration is never idle for
// seconds.
const selectIdleMigrators = `
select distinct l.pid, coalesce(a.usename::text, '') from pg_locks l join pg_stat_activity a on a.pid = l.pid
where l.locktype = 'advisory' and l.granted and l.objsubid = 1 and a.datname = current_database()
	and (l.classid::bigint << 32 | l.objid::bigint) in (hashtextextended('jetmesh.migrate.' || $1, 0), hashtextextended('jetmesh.index.' || $1, 0))
	and a.state = 'idle' and a.state_change < clock_timestamp() - interval '2 s'`

// checkMigrationLock reports the locks that a program before 0.4 leaves behind when it migrates through a pooler.
var checkMigrationLock = check{"postgres.migration_lock", func(ctx context.Context, e *examination) (findings []Finding, err error) {
	err = e.read(ctx, func(tx pgx.Tx) error {
		var pid int
		var user string
		rows, _ := tx.Query(ctx, selectIdleMigrators, string(e.Schema)) // ForEachRow returns the error
		_, err := pgx.ForEachRow(rows, []any{&pid, &user}, func() error {
			findings = append(findings, ok("the idle process %d (user %s) holds a lock for which the next migration will wait", pid, user).
				fact("pid", pid).fact("user", user).level(Warning, "end it: select pg_terminate_backend(%d)", pid))
			return nil
		})
		return err
	})
	return findings, err
}}
