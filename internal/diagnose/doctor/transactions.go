package doctor

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/pg/wal"
	"jetmesh/internal/text/quantity"
)

// The checks in this file find obstacles to vacuum. The outbox is updated constantly, and grows while any snapshot can
// see its dead rows.

const bloatConsequence = "until then vacuum cannot remove the outbox's dead rows, so the table grows and reads slow down"

// checkTransactions reports the oldest open transaction. It reads one row per session, and no table.
var checkTransactions = check{"postgres.oldest_transaction", func(ctx context.Context, e *examination) ([]Finding, error) {
	// Transactions in other databases do not hold back vacuum here, except those that standbys report through
	// hot_standby_feedback. Autovacuum workers do not hold it back either.
	const query = `select pid, coalesce(usename, ''), coalesce(application_name, ''), coalesce(state, backend_type, ''),
			extract(epoch from clock_timestamp() - xact_start)::float8
		from pg_stat_activity
		where xact_start is not null and pid <> pg_backend_pid() and backend_type <> 'autovacuum worker'
			and (datname = current_database() or backend_xmin is not null and datname is null)
		order by xact_start limit 1`
	var seesAll bool
	var pid int
	var user, application, state string
	var secs float64
	err := e.read(ctx, func(tx pgx.Tx) error {
		if err := tx.QueryRow(ctx, `select pg_has_role(current_user, 'pg_read_all_stats', 'usage')`).Scan(&seesAll); err != nil {
			return err
		}
		rows, err := tx.Query(ctx, query)
		if err != nil {
			return err
		}
		_, err = pgx.ForEachRow(rows, []any{&pid, &user, &application, &state, &secs}, func() error { return nil })
		return err
	})
	if err != nil {
		return nil, err
	}
	open := time.Duration(secs * float64(time.Second))
	f := ok("no open transaction").fact("ageSeconds", secs).fact("seesAll", seesAll)
	if pid != 0 {
		f = ok("open for %s: process %d, user %s, application %q, %s", formatAge(open), pid, user, application, state).
			fact("ageSeconds", secs).fact("seesAll", seesAll).fact("pid", pid).fact("user", user).fact("application", application)
	}
	switch {
	case open > 12*e.Transaction:
		f = f.level(Error, "end it, with pg_terminate_backend(%d) if necessary: %s", pid, bloatConsequence)
	case open > e.Transaction:
		f = f.level(Warning, "find out why it stays open, or end it with pg_terminate_backend(%d): %s", pid, bloatConsequence)
	case !seesAll:
		f.Found += "; this user cannot see the transactions of other users without the role pg_monitor"
	}
	return []Finding{f}, nil
}}

var checkPreparedTransactions = check{"postgres.prepared_transactions", func(ctx context.Context, e *examination) ([]Finding, error) {
	const query = `select count(*), coalesce(min(gid), ''), coalesce(extract(epoch from clock_timestamp() - min(prepared)), 0)::float8
		from pg_prepared_xacts where database = current_database()`
	var n int
	var gid string
	var secs float64
	if err := e.read(ctx, func(tx pgx.Tx) error { return tx.QueryRow(ctx, query).Scan(&n, &gid, &secs) }); err != nil {
		return nil, err
	}
	f := ok("none").fact("count", n).fact("ageSeconds", secs)
	if n > 0 {
		f.Found = fmt.Sprintf("%d, the oldest prepared %s ago, one of them %q", n, formatAge(time.Duration(secs*float64(time.Second))), gid)
	}
	if secs > e.Transaction.Seconds() {
		f = f.level(Warning, "commit or roll back the abandoned transactions (commit prepared, rollback prepared): %s", bloatConsequence)
	}
	return []Finding{f}, nil
}}

const (
	maxSlotWAL    = 4 << 30     // warn if a slot retains more bytes of WAL
	maxSlotXIDAge = 100_000_000 // warn if a slot's xmin is older; half the default autovacuum_freeze_max_age
)

// checkReplicationSlots reports replication slots that are inactive or far behind. It reads one row per slot.
var checkReplicationSlots = check{"postgres.replication_slots", func(ctx context.Context, e *examination) ([]Finding, error) {
	const query = `select slot_name::text, active, coalesce(greatest(age(xmin), age(catalog_xmin)), 0)::bigint, xmin is not null,
			%s::bigint from pg_replication_slots order by 5 desc limit 100`
	type slot struct {
		Name      string
		Active    bool
		XIDs      int64
		HoldsRows bool
		WAL       int64
	}
	var slots []slot
	read := func(retained string) error {
		return e.read(ctx, func(tx pgx.Tx) error {
			rows, err := tx.Query(ctx, fmt.Sprintf(query, retained))
			if err != nil {
				return err
			}
			slots, err = pgx.CollectRows(rows, pgx.RowToStructByPos[slot])
			return err
		})
	}
	err := read(`coalesce(case when not pg_is_in_recovery() then pg_wal_lsn_diff(pg_current_wal_lsn(), restart_lsn) end, 0)`)
	hidden := wal.Refused(err)
	if hidden {
		err = read("0")
	}
	if err != nil {
		return nil, err
	}
	if len(slots) == 0 {
		return []Finding{ok("none").fact("count", 0)}, nil
	}
	var findings []Finding
	for _, s := range slots {
		retained := formatBytes(s.WAL)
		if hidden {
			retained = "an unknown amount"
		}
		f := ok("active, retains %s of WAL", retained).fact("active", s.Active).fact("walBytes", s.WAL).fact("transactions", s.XIDs)
		f.Subject = s.Name
		switch {
		case !s.Active:
			f.Found = fmt.Sprintf("inactive, retains %s of WAL", retained)
			if s.HoldsRows {
				f.Found += ", and dead rows too"
			}
			f = f.level(Warning, "if its reader does not come back, select pg_drop_replication_slot('%s'): the disk fills up", s.Name)
		case s.WAL > maxSlotWAL || s.XIDs > maxSlotXIDAge:
			f.Found += "; it is " + quantity.Of(s.XIDs, "transaction") + " behind"
			f = f.level(Warning, "find out why its reader lags")
		}
		findings = append(findings, f)
	}
	return findings, nil
}}
