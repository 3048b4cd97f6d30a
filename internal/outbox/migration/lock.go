package migration

import (
	"context"
	"fmt"
	"time"

	"jetmesh/internal/obs/logging"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/tablelock"
	"jetmesh/internal/retry"
)

// An advisoryLock is the SQL expression of an advisory lock's key.
type advisoryLock string

// migrationLock returns the lock that a schema's migrations take.
func migrationLock(schema string) advisoryLock {
	return advisoryLock(`hashtextextended('jetmesh.migrate.` + schema + `', 0)`)
}

// indexLock returns the lock that the builder of a schema's indexes takes.
func indexLock(schema string) advisoryLock {
	return advisoryLock(`hashtextextended('jetmesh.index.` + schema + `', 0)`)
}

// A wait for a lock is logged after firstLockReport, and then once per lockReportInterval.
const (
	firstLockReport    = time.Second
	lockReportInterval = time.Minute
)

// queueForLock waits for a lock until lock_timeout, without failing the transaction. It then drops the
// transaction's copy of pg_stat_activity, which may not show the current holder.
const queueForLock = `set local lock_timeout = %d;
do $$ begin perform pg_advisory_xact_lock(%s); exception when lock_not_available then null; end $$;
set local lock_timeout = 0;
select pg_stat_clear_snapshot()`

// take waits for the lock, and holds it until the open transaction ends.
func (l advisoryLock) take(ctx context.Context, conn anydriver.Conn) error {
	w := lockWait{lock: l}
	for patience := firstLockReport; ; patience = lockReportInterval {
		if _, err := conn.Exec(ctx, fmt.Sprintf(queueForLock, patience.Milliseconds(), l)); err != nil {
			return w.explain(err)
		}
		if ours, err := l.try(ctx, conn, "pg_try_advisory_xact_lock"); ours || err != nil {
			return w.explain(err)
		}
		w.report(ctx, conn)
	}
}

// poll calls attempt until it is done. Unlike take, it holds no snapshot while it waits.
func (l advisoryLock) poll(ctx context.Context, conn anydriver.Conn, attempt func() (done bool, err error)) error {
	w := lockWait{lock: l}
	for reportAt := time.Now().Add(firstLockReport); ; {
		done, err := attempt()
		if done || err != nil && ctx.Err() == nil {
			return err
		}
		if err := retry.Sleep(ctx, 50*time.Millisecond); err != nil {
			return w.explain(err)
		}
		if time.Now().After(reportAt) {
			w.report(ctx, conn)
			reportAt = time.Now().Add(lockReportInterval)
		}
	}
}

// try calls one of Postgres' functions that take the lock if it is free.
func (l advisoryLock) try(ctx context.Context, conn anydriver.Conn, function string) (ours bool, err error) {
	err = anydriver.QueryRow(ctx, conn, `select `+function+`(`+string(l)+`)`, nil, &ours)
	return ours, err
}

// A lockWait is one wait for a lock. It remembers the latest holder, for the error message.
type lockWait struct {
	lock   advisoryLock
	holder string
}

const selectLockHolder = `
select l.pid, coalesce(a.usename::text, ''), coalesce(a.application_name, ''), coalesce(a.state, 'state hidden')
from pg_locks l left join pg_stat_activity a on a.pid = l.pid
where l.locktype = 'advisory' and l.granted and l.objsubid = 1 and (l.classid::bigint << 32 | l.objid::bigint) = %s
	and l.database = (select oid from pg_database where datname = current_database())`

// report logs the lock's holder, if there still is one.
func (w *lockWait) report(ctx context.Context, conn anydriver.Conn) {
	var pid int
	var user, application, state string
	if anydriver.QueryRow(ctx, conn, fmt.Sprintf(selectLockHolder, w.lock), nil, &pid, &user, &application, &state) != nil {
		return
	}
	w.holder = fmt.Sprintf("process %d (user %s, application %q, %s)", pid, user, application, state)
	logging.From(ctx).Warn().Str("holder", w.holder).Str("remedy", fmt.Sprintf("if it stays idle, end it: select pg_terminate_backend(%d)", pid)).
		Msg("waiting for the lock of another migration")
}

// explain adds the lock's holder to the error that ended the wait. It returns nil if err is nil.
func (w *lockWait) explain(err error) error {
	switch {
	case err == nil:
		return nil
	case w.holder == "":
		return fmt.Errorf("outbox: wait for other migrations: %w", err)
	}
	return fmt.Errorf("outbox: wait for the migration lock, which %s holds: %w", w.holder, err)
}

const busyTableRemedy = "let that transaction end; if the table always has transactions of over half a second, pause their program for a moment"

// untilTablesAreFree runs do in a transaction, and repeats that while it finds a table in use. Between two tries it
// holds no lock and no snapshot.
func (conn connection) untilTablesAreFree(ctx context.Context, do func() error) error {
	reportAt := time.Now().Add(firstLockReport)
	var busy error
	for pause := tablelock.FirstPause; ; pause = retry.Next(pause, tablelock.FirstPause, tablelock.LongestPause) {
		err := conn.inTransaction(ctx, do)
		switch {
		case err != nil && busy != nil && ctx.Err() != nil:
			return fmt.Errorf("%w; stopped waiting: %w", busy, ctx.Err())
		case !tablelock.Busy(err):
			return err
		}
		busy = err
		if time.Now().After(reportAt) {
			logging.From(ctx).Warn().Err(busy).Str("remedy", busyTableRemedy).Msg("a migration waits for a table that is in use")
			reportAt = time.Now().Add(lockReportInterval)
		}
		if err := retry.Sleep(ctx, pause); err != nil {
			return fmt.Errorf("%w; stopped waiting: %w", busy, err)
		}
	}
}
