package inbox

import (
	"context"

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

// FailedToBegin is false, because database/sql sends BEGIN by itself.
func (*SQL[Tx]) FailedToBegin() bool { return false }
