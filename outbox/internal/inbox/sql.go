package inbox

import (
	"context"
	"reflect"

	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/sqltx"
)

// SQL is the [Transaction] of database/sql and of ORMs.
type SQL[Tx any] struct {
	*sqltx.Tx[Tx]
	last Insertion
}

func (t *SQL[Tx]) Insert(ctx context.Context, n Note) (bool, string, error) {
	in, inbox, err := n.insertSQL(ctx, t.Conn)
	t.Noted(in)
	return in.xid != "", inbox, err
}

func (t *SQL[Tx]) Noted(in Insertion) {
	t.SetID(in.xid)
	t.last = in
}

func (t *SQL[Tx]) Session() string { return t.last.fingerprint + " " + t.last.backend }

// Ended is false, because Run checks the transaction.
func (*SQL[Tx]) Ended() bool { return false }

func (t *SQL[Tx]) AnyDriver() anydriver.Conn { return t.Conn }

// IsNoted reports whether tx is the transaction that the handler with ctx was given, and so has its note.
func IsNoted(ctx context.Context, tx anydriver.SQL) bool {
	c, ok := ctx.Value(connectionKey{}).(interface{ given() anydriver.Conn })
	return ok && reflect.ValueOf(tx).Comparable() && c.given() == anydriver.Conn(tx)
}

// FailedToBegin is false, because database/sql sends BEGIN by itself.
func (*SQL[Tx]) FailedToBegin() bool { return false }
