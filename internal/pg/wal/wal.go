package wal

import (
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"
)

// Probe is a statement that calls the WAL functions. It leaves them out on a standby, where they always fail.
const Probe = `select case when not pg_is_in_recovery() then pg_walfile_name(pg_current_wal_lsn()) end`

// passing lists the SQLSTATEs and classes that say nothing about a statement's functions: connections, transactions,
// resources, locks and timeouts.
var passing = []string{"08", "25", "26", "40", pgerrcode.DuplicatePreparedStatement, "53", pgerrcode.LockNotAvailable, "57", "58"}

// Refused reports whether a statement with WAL functions failed because the server does not offer them. Servers use
// different codes for that, so every lasting error counts.
func Refused(err error) bool {
	pg, answered := errors.AsType[*pgconn.PgError](err)
	if !answered || pg.SeverityUnlocalized != "ERROR" {
		return false
	}
	return !slices.ContainsFunc(passing, func(code string) bool { return strings.HasPrefix(pg.Code, code) })
}
