package outbox

import (
	"context"

	"jetmesh/internal/engine/travel"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
)

// A Core is the part of a [Client] on which sagas, flows and commands are built. A service needs none of it.
type Core[Tx any] struct{ c Client[Tx] }

// Core returns the client's core.
func (c Client[Tx]) Core() Core[Tx] { return Core[Tx]{c} }

// Open checks the client and the transaction, and returns the latter for statements. traced gives a context without
// a trace id the one that the transaction's events share.
func (k Core[Tx]) Open(tx Tx) (_ anydriver.Conn, traced func(context.Context) context.Context, _ error) {
	conn, err := k.c.conn(tx)
	return conn, conn.traced, err
}

// InTx is [Client.InTx], but leaves the choice of a trace id to the transaction's first event.
func (k Core[Tx]) InTx(ctx context.Context, fn func(Tx) error) error { return k.c.run(ctx, fn) }

// Shared reports whether the client's database is a single connection, on which handlers take turns.
func (k Core[Tx]) Shared() bool { return k.c.turn != nil }

// ContextHeaders returns the list of [Client.WithContextHeaders].
func (k Core[Tx]) ContextHeaders() travel.List { return k.c.headers }

// BeforeHandler calls the functions of [Client.WithBeforeHandler].
func (k Core[Tx]) BeforeHandler(ctx context.Context, tx Tx) error { return k.c.runBefore(ctx, tx) }

// Plain returns the client without those functions.
func (k Core[Tx]) Plain() Client[Tx] {
	k.c.before = nil
	return k.c
}

// Advised lets a test kit that owns the client's database get the advice of a call.
func (k Core[Tx]) Advised(ctx context.Context) context.Context { return k.c.advised(ctx) }

// WriteEdited writes the event with which an operator replaces another. It keeps the headers that the mesh has added.
func (k Core[Tx]) WriteEdited(ctx context.Context, tx Tx, e mesh.Event) (row store.Row, existed bool, err error) {
	to := *outboxTarget
	to.keepsOwnHeaders = true
	written, err := k.c.writeTo(ctx, tx, &to, []mesh.Event{e})
	if len(written) == 0 {
		return row, false, err
	}
	return store.Row(written[0].Row), written[0].Existed, err
}
