package anydriver

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"reflect"
)

// SQLMethods are the methods of database/sql that [SQL] needs.
type SQLMethods interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// SQL is the [Conn] for a connection or transaction of database/sql.
type SQL struct{ DB SQLMethods }

func (s SQL) Query(ctx context.Context, statement string, args []any, fn func(Scanner) error) error {
	rows, err := s.DB.QueryContext(ctx, statement, args...)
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

func (s SQL) Exec(ctx context.Context, statement string, args ...any) (int64, error) {
	result, err := s.DB.ExecContext(ctx, statement, args...)
	if err != nil {
		return 0, err
	}
	n, _ := result.RowsAffected() // lib/pq reports an error for a statement that has no count
	return n, nil
}

// SQLTx returns the [Conn] for a caller's transaction. It refuses whatever cannot commit and roll back, because a pool
// would commit each statement by itself. The compiler cannot check that: GORM gives both the same static type.
func SQLTx(tx SQLMethods) (SQL, error) {
	v := reflect.ValueOf(tx)
	if !v.IsValid() || v.Kind() == reflect.Pointer && v.IsNil() {
		return SQL{}, errors.New("is nil: pass a transaction")
	}
	if _, ok := tx.(driver.Tx); !ok {
		return SQL{}, fmt.Errorf("is a %T, which is not a transaction: begin one, and pass that", tx)
	}
	// bun.Tx drops the arguments of $1, $2, …, so use the *sql.Tx that it embeds.
	v = reflect.Indirect(v)
	if v.Kind() == reflect.Struct {
		for i := range v.NumField() {
			if f := v.Field(i); f.Type() == reflect.TypeFor[*sql.Tx]() && v.Type().Field(i).Anonymous {
				return SQLTx(f.Interface().(*sql.Tx))
			}
		}
	}
	return SQL{tx}, nil
}

// Discard closes a connection instead of returning it to its pool.
func Discard(conn *sql.Conn) {
	_ = conn.Raw(func(any) error { return driver.ErrBadConn })
}
