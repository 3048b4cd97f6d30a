package outbox

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/travel"
	"jetmesh/internal/identity"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/migrationfile"
	"jetmesh/outbox/internal/relay"
)

// private serves the other packages of this module. Package internal/private/outboxaccess describes its methods.
type private struct{}

func init() { sibling.Outbox = private{} }

// RelayEngine is for the tests' package fixture.
func (private) RelayEngine(r *Relay) *relay.Relay { return r.engine }

func (private) MigrationSource(s Schema) (migrationfile.Source, error) { return s.migrator().Source() }

func (private) RefuseReplaced(ctx context.Context, o Operator) error { return o.refuseReplaced(ctx) }

func (private) Refill(ctx context.Context, o Operator, subscription, consumer string, from, to time.Time, opts RefillOptions) (Refilled, int, error) {
	done, err := o.refill(ctx, subscription, consumer, from, to, opts)
	return done.Refilled, done.sentEarlier, err
}

func (private) InTx(ctx context.Context, db Beginner, fn func(pgx.Tx) error) error {
	return New(db).run(ctx, fn)
}

func (private) CopyNotes(ctx context.Context, o Operator, from, to, consumer string) error {
	_, err := o.database().copyNotes(ctx, o.database(), from, to, consumer, time.Time{})
	return err
}

func (private) RecordedOutbox(metadata map[string]string) identity.Recorded {
	return relay.RecordedOutbox(metadata)
}

// anyClient is a [Client] of any transaction type.
type anyClient interface {
	anyConn(tx any) (txConn, error)
	shared() bool
	contextHeaders() travel.List
	anyBefore(ctx context.Context, tx any) error
	plain() any
	advised(context.Context) context.Context
}

func (c Client[Tx]) anyConn(tx any) (txConn, error) {
	own, _ := tx.(Tx) // fails only for a nil interface, which conn refuses
	return c.conn(own)
}

func (c Client[Tx]) shared() bool { return c.turn != nil }

func (c Client[Tx]) contextHeaders() travel.List { return c.headers }

func (c Client[Tx]) anyBefore(ctx context.Context, tx any) error { return c.runBefore(ctx, tx.(Tx)) }

func (c Client[Tx]) plain() any {
	c.before = nil
	return c
}

func (private) Plain(client any) any { return client.(anyClient).plain() }

func (private) ContextHeaders(client any) travel.List { return client.(anyClient).contextHeaders() }

func (private) BeforeHandler(ctx context.Context, client, tx any) error {
	return client.(anyClient).anyBefore(ctx, tx)
}

func (private) Open(client, tx any) (anydriver.Conn, func(context.Context) context.Context, error) {
	conn, err := client.(anyClient).anyConn(tx)
	return conn, conn.traced, err
}

func (private) Shared(client any) bool { return client.(anyClient).shared() }

func (private) Advised(ctx context.Context, client any) context.Context {
	return client.(anyClient).advised(ctx)
}
