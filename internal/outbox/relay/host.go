package relay

import (
	"context"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/meshtype"
)

// A Host provides the operations that the relay shares with the migration, query and operator code of package outbox,
// which implements it. Errors that need an operator come wrapped by [Fatal].
type Host interface {
	// ValidateSchema returns a fatal error if this program cannot use the schema's version.
	ValidateSchema(ctx context.Context, conn *pgx.Conn) error
	// RefuseCopy returns a fatal error if the database is a copy that has not been adopted.
	RefuseCopy(ctx context.Context) error
	// RefuseReplaced returns a fatal error if an adopted copy has replaced the database.
	RefuseReplaced(ctx context.Context) error
	// RequireMeta returns a fatal error if table meta is empty, and lasterror.ErrAwaitsAdoption if it is that of an
	// unadopted copy. It ignores other failures of its query.
	RequireMeta(ctx context.Context) error

	// FormerSources lists the source ids under which the outbox has published before.
	FormerSources(ctx context.Context) ([]string, error)
	// WaitingConsumers lists up to 100 consumers that have tracked pending rows.
	WaitingConsumers(ctx context.Context) ([]string, error)
	// Rows looks up events by id. Unknown ids are missing from the result.
	Rows(ctx context.Context, ids []string) (map[string]RowRef, error)

	// Park marks a pending event as exhausted because it can never be published. It reports false if an operator
	// changed the event first.
	Park(ctx context.Context, eventID string, why error) (parked bool, err error)
	// Skip skips events as an operator does. It ignores events whose state does not allow that.
	Skip(ctx context.Context, ids []string, reason string) error
	// RecordSkips stores the failure records of skipped events, where a record is missing or behind its row.
	RecordSkips(ctx context.Context, ids []string) error
	// ApplyRecord updates an event's row to match its failure record. It does nothing if the row is gone or a handler
	// has settled it.
	ApplyRecord(ctx context.Context, rec *meshtype.Record) error
	// ApplyDecision is ApplyRecord, but also closes the record if a handler has settled the row.
	ApplyDecision(ctx context.Context, rec *meshtype.Record) error
	// ReplayRecord returns rec as it is after a replay by the relay, with a fresh retry budget. It stores nothing.
	ReplayRecord(rec meshtype.Record, rowGeneration int, reason string) *meshtype.Record
}

// A RowRef is the part of an outbox row that the relay compares with an operator's decision.
type RowRef struct {
	Consumer   string
	Generation int
}

// Fatal wraps err so that [Relay.Run] returns it instead of starting another session.
func Fatal(err error) error { return &fatalError{err} }

type fatalError struct{ error }
