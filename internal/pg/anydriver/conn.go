package anydriver

import (
	"context"
	"database/sql"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// A Scanner copies a row's columns as Scan does.
type Scanner func(dest ...any) error

// A Querier runs statements that return rows.
type Querier interface {
	// Query runs a statement and calls fn for each row.
	Query(ctx context.Context, statement string, args []any, fn func(Scanner) error) error
}

// A Conn is a connection or a transaction.
type Conn interface {
	Querier
	// Exec returns the number of affected rows. Without arguments it may run several statements.
	Exec(ctx context.Context, statement string, args ...any) (int64, error)
}

// QueryRow scans the only row of a statement into dest. Without a row the error is [sql.ErrNoRows].
func QueryRow(ctx context.Context, db Querier, statement string, args []any, dest ...any) error {
	found := false
	err := db.Query(ctx, statement, args, func(scan Scanner) error {
		found = true
		return scan(dest...)
	})
	if err == nil && !found {
		return sql.ErrNoRows
	}
	return err
}

// PgxQuerier is the [Querier] for a pgx pool, connection or transaction.
type PgxQuerier struct {
	DB interface {
		Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
	}
}

func (p PgxQuerier) Query(ctx context.Context, statement string, args []any, fn func(Scanner) error) error {
	rows, err := p.DB.Query(ctx, statement, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		if err := fn(rows.Scan); err != nil {
			return err
		}
	}
	return rows.Err()
}

// Pgx is the [Conn] for a pgx connection or transaction.
type Pgx struct {
	DB interface {
		Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
		Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
	}
}

func (p Pgx) Query(ctx context.Context, statement string, args []any, fn func(Scanner) error) error {
	return PgxQuerier{p.DB}.Query(ctx, statement, args, fn)
}

func (p Pgx) Exec(ctx context.Context, statement string, args ...any) (int64, error) {
	tag, err := p.DB.Exec(ctx, statement, args...)
	return tag.RowsAffected(), err
}
