package inbox

import (
	"database/sql"
	"reflect"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// A Pool is the database of a client.
type Pool struct {
	Given  any  // see [DB.Pool]
	Home   any  // see [DB.Home]
	Single bool // it is one connection
}

// Same reports whether two clients use one pool. certain is false if either hides its pool, as an ORM does.
func (p Pool) Same(other Pool) (same, certain bool) {
	if p.Home == other.Home {
		return true, true
	}
	if _, nests := p.Given.(pgx.Tx); nests { // its transactions are savepoints of the one that the user chose
		return false, true
	}
	a, b := p.inner(), other.inner()
	return a != nil && a == b, a != nil && b != nil
}

// inner returns the pool behind any wrapper, or nil.
func (p Pool) inner() any {
	if p.Single {
		return nil
	}
	switch given := p.Given.(type) {
	case *pgxpool.Pool:
		return given
	case *sql.DB:
		if under := poolUnder(given); under != nil {
			return under
		}
		return given
	}
	if wrapped := poolIn(reflect.Indirect(reflect.ValueOf(p.Given))); wrapped != nil {
		return wrapped
	}
	return nil
}
