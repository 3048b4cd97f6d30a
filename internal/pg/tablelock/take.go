package tablelock

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"

	"jetmesh/internal/pg/anydriver"
)

// The pause between two tries doubles from FirstPause to LongestPause.
const (
	FirstPause   = 100 * time.Millisecond
	LongestPause = 2 * time.Second
)

// take locks the tables in random order, since a fixed one could always be the reverse of a busy service's.
//
// The first round blocks no reader or writer. It may wait beyond deadlock_timeout, which makes autovacuum give way. The
// try ends there if an old transaction, such as pg_dump's, is in the way: waiting for it would only hold up writers.
//
// A session looks for a deadlock once, deadlock_timeout after it began to wait. So the second round ends before any
// session that it blocks does that. It does not wait at all if a session that already waits is about to look, because
// a cycle may lead through any number of sessions. Postgres 13 does not tell since when they wait, so all count there.
// That needs nowait: on a busy machine, even the shortest lock_timeout can leave the session in the queue for long.
const take = `do $locks$
declare
    deadlock constant interval := current_setting('deadlock_timeout');
    patience constant interval := least(deadlock / 2, '500 ms');
    deadline timestamptz;
    wait     interval;
    weak     boolean;
    t        record;
begin
    foreach weak in array array[true, false] loop
        perform pg_stat_clear_snapshot();
        deadline := clock_timestamp() + case when weak then 2 * deadlock else patience end;
        if not weak and exists (
            select from pg_locks w join pg_stat_activity a using (pid)
            where not w.granted and a.datname = current_database()
                and (clock_timestamp() - (to_jsonb(w) ->> 'waitstart')::timestamptz
                    between deadlock - 1.5 * patience and deadlock + patience) is not false)
        then
            deadline := clock_timestamp();
        end if;
        for t in
            select c.oid::regclass as id, n.mode
            from (values @needs) n (name, mode)
                left join pg_index i on i.indexrelid = to_regclass(n.name)
                join pg_class c on c.oid = coalesce(i.indrelid, to_regclass(n.name))
            where has_table_privilege(c.oid, 'update, delete, truncate')
            order by random()
        loop
            wait := deadline - clock_timestamp();
            begin
                perform set_config('lock_timeout', greatest(1, 1000 * extract(epoch from wait))::int::text, true);
                execute format('lock table %s in %s mode %s', t.id, case when weak then 'share update exclusive' else t.mode end,
                    case when wait <= '0' then 'nowait' end);
                if weak and t.mode <> 'share update exclusive' and exists (
                    select from pg_locks h join pg_stat_activity a using (pid)
                    where h.relation = t.id and h.granted and a.datname = current_database() and a.pid <> pg_backend_pid()
                        and (t.mode = 'access exclusive' or h.mode = 'RowExclusiveLock')
                        and a.xact_start < clock_timestamp() - 20 * patience)
                then
                    raise lock_not_available;
                end if;
            exception when lock_not_available then
                perform pg_stat_clear_snapshot();
                raise lock_not_available using message = format('table %s is in use', t.id) || coalesce((
                    select format(' by process %s (user %s, application "%s")', a.pid, a.usename, a.application_name)
                    from pg_locks l join pg_stat_activity a using (pid)
                    where l.relation = t.id and l.granted and a.datname = current_database() and a.pid <> pg_backend_pid()
                    order by a.xact_start limit 1), '');
            end;
        end loop;
    end loop;
    perform set_config('lock_timeout', greatest(1, 1000 * extract(epoch from patience / 2))::int::text, true);
end $locks$`

// Take returns a statement that takes the locks that sql needs on existing tables, and limits the transaction's later
// waits. In sql, each table must have its quoted schema. After a [Busy] error, roll back, pause and try again.
func Take(sql string) string {
	modes := needs(sql)
	var rows []string
	for _, name := range slices.Sorted(maps.Keys(modes)) {
		rows = append(rows, fmt.Sprintf("('%s', '%s')", name, modes[name]))
	}
	if len(rows) == 0 {
		rows = []string{"(null, null)"}
	}
	return strings.Replace(take, "@needs", strings.Join(rows, ", "), 1)
}

// Busy reports whether a statement failed because another session holds a lock.
func Busy(err error) bool {
	code := anydriver.SQLState(err)
	return code == pgerrcode.LockNotAvailable || code == pgerrcode.DeadlockDetected
}

// retry gives up in the end, because migration tools show nothing while they wait. The end of a failed block releases
// its locks.
const retry = `    declare
        give_up constant timestamptz := clock_timestamp() + interval '10 minutes';
        pause float8 := %g;
    begin
        loop
            begin
%s                exit;
            exception when lock_not_available or deadlock_detected then
                if clock_timestamp() > give_up then
                    raise lock_not_available using message = 'jetmesh: ' || sqlerrm || ': migrate again when that transaction has ended';
                end if;
            end;
            perform pg_sleep(pause);
            pause := least(2 * pause, %g);
        end loop;
    end;
`

// Retry returns a PL/pgSQL block that repeats the given statements while they find a lock busy, for ten minutes.
func Retry(statements string) string {
	return fmt.Sprintf(retry, FirstPause.Seconds(), statements, LongestPause.Seconds())
}
