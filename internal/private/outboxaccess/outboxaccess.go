package outboxaccess

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/travel"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/identity"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/migrationfile"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Private is implemented in outbox/private.go. A client is an [outbox.Client] of any type, and tx its transaction.
var Private = sibling.Outbox.(interface {
	// MigrationSource returns the SQL from which `jetmesh migrate sql` writes files for goose and golang-migrate.
	MigrationSource(outbox.Schema) (migrationfile.Source, error)
	// RefuseReplaced returns [outbox.ErrReplaced] if an adopted copy has replaced the operator's database, if it has one.
	RefuseReplaced(context.Context, outbox.Operator) error
	// Refill is [outbox.Operator.Refill]. It counts the events that were first sent before from.
	Refill(ctx context.Context, o outbox.Operator, subscription, consumer string, from, to time.Time,
		opts outbox.RefillOptions) (done outbox.Refilled, sentEarlier int, err error)
	// InTx is [outbox.Client.InTx], but leaves the choice of a trace id to the transaction's first event.
	InTx(ctx context.Context, db outbox.Beginner, fn func(pgx.Tx) error) error
	// Waits returns why rows wait for another run, by their seq. It leaves out the rows that do not say.
	Waits(ctx context.Context, s outbox.Schema, db outbox.Querier, seqs []int64) (map[int64]eventstate.StoredWait, error)
	// FlowRequests returns, without its payload, the latest row that has each event's aggregate id, consumer, type and
	// flow key.
	FlowRequests(ctx context.Context, s outbox.Schema, db outbox.Querier, like []mesh.Event) ([]outbox.Row, error)
	// CopyNotes copies a consumer's inbox notes from one subscription to another, in the operator's database.
	CopyNotes(ctx context.Context, o outbox.Operator, from, to, consumer string) error
	// RecordedOutbox returns what the metadata of an outcomes durable says about the outbox and its relay.
	RecordedOutbox(metadata map[string]string) identity.Recorded
	// Open checks the client and the transaction, and returns the latter for statements. traced gives a context without
	// a trace id the one that the transaction's events share.
	Open(client, tx any) (conn anydriver.Conn, traced func(context.Context) context.Context, err error)
	// Shared reports whether the client's database is a single connection, on which handlers take turns.
	Shared(client any) bool
	// ContextHeaders returns the list of [outbox.Client.WithContextHeaders].
	ContextHeaders(client any) travel.List
	// BeforeHandler calls the functions of [outbox.Client.WithBeforeHandler].
	BeforeHandler(ctx context.Context, client, tx any) error
	// Advised lets a test kit that owns the client's database get the advice of a call.
	Advised(ctx context.Context, client any) context.Context
	// Plain is the untyped form of [Plain].
	Plain(client any) any
})

// Plain returns the client without its functions before handlers. An invalid client stays so.
func Plain[Tx any](client outbox.Client[Tx]) outbox.Client[Tx] {
	return Private.Plain(client).(outbox.Client[Tx])
}
