package identity

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// A Schema puts its name into a statement. The caller has checked the name.
type Schema interface{ SQL(statement string) string }

// A Querier is a pool, a connection or a transaction.
type Querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

// MovedSQL is the SQL condition that a row of table meta or saga_relay was written in another database.
const MovedSQL = `home <> {{schema}}.home()`

// The SQL function home reads a file, and needs a privilege. These use the server's start time instead.
const (
	// FingerprintSQL is a text that changes whenever the result of [Home] may. It lets a handler cache that result,
	// although database/sql has no place for a connection's data.
	FingerprintSQL = `concat_ws(' ', extract(epoch from pg_postmaster_start_time()), current_user,
	(select oid from pg_database where datname = current_database()))`

	// SelectNameAndStart gives the same row on two connections only if they reach one database, and not its replica.
	SelectNameAndStart = `select current_database(), pg_postmaster_start_time()`

	// SelectDescription is SelectNameAndStart for schema $1, as a text for people.
	SelectDescription = `select current_database() || '.' || $1::text || ' on the server started at '
	|| to_char(pg_postmaster_start_time() at time zone 'UTC', 'YYYY-MM-DD HH24:MI:SS.US')`
)

// Home returns the database's home.
func Home(ctx context.Context, db Querier, s Schema) (home string, err error) {
	err = queryRow(ctx, db, s.SQL(`select {{schema}}.home()`), &home)
	return home, err
}

// InboxName returns a unique name for the inbox in a schema. Outcomes carry it, so it must not change.
func InboxName[S ~string](schema S, home string) string { return string(schema) + "@" + home }

func queryRow(ctx context.Context, db Querier, query string, dest ...any) error {
	rows, err := db.Query(ctx, query)
	if err != nil {
		return err
	}
	_, err = pgx.CollectOneRow(rows, func(row pgx.CollectableRow) (any, error) { return nil, row.Scan(dest...) })
	return err
}
