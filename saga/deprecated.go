package saga

import (
	"cmp"
	"errors"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/pg/readcommitted"
	"jetmesh/outbox"
)

// Deprecated: use [AggregateRoot].
type Changes = AggregateRoot

// Deprecated: use [ConflictIfNoRows].
func Changed(tag pgconn.CommandTag, err error) error { return ConflictIfNoRows(tag, err) }

// Deprecated: use [ErrStaleDecision].
var ErrChanged = ErrStaleDecision

// Deprecated: use [StepStatus].
type StepInfo = StepStatus

// Deprecated: use [FailedCompensation].
type StepError = FailedCompensation

// Deprecated: use [DeadEvent].
type Dead = DeadEvent

// Deprecated: use [DeadEventStep].
type DeadStep = DeadEventStep

// Deprecated: the saga log is internal. Set Config.Durable instead.
type (
	Log     = sagaLog
	Ref     = sagaRef
	Header  = sagaHeader
	Step    = loggedStep
	Done    = callOutcome
	Settled = settlement
)

// NewLog returns a value for Config.Log. The pool must reach the database of the business transactions. schema "" means
// "mesh".
//
// Deprecated: set Config.Durable.
func NewLog(pool *pgxpool.Pool, schema outbox.Schema) (Log, error) {
	schema = cmp.Or(schema, outbox.DefaultSchema)
	if err := schema.Check(); err != nil {
		return nil, err
	}
	if pool == nil {
		return nil, errors.New("saga: make a log: the pool is missing")
	}
	return &postgresLog{readcommitted.DB{Pool: pool}, schema}, nil
}
