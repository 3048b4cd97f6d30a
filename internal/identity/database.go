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

const (
	// HomeSQL is the SQL expression for the database's home. It reads a file, and needs a privilege.
	HomeSQL = `{{schema}}.home()`
	// MovedSQL is the SQL condition that a row of table meta or saga_relay was written in another database.
	MovedSQL = `home <> ` + HomeSQL
	// ServerStartSQL is the SQL expression for the server's start time. It needs no privilege.
	ServerStartSQL = `pg_postmaster_start_time()`
)

// Home returns the database's home.
func Home(ctx context.Context, db Querier, s Schema) (home string, err error) {
	err = queryRow(ctx, db, s.SQL(`select `+HomeSQL), &home)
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
