package flow

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/flowstate"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/flowstore"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// ErrExists is returned by [Start] if the definition has a flow with this id. The transaction stays usable.
var ErrExists = errors.New("flow: a flow with this id exists")

// ErrNotFound is returned by [Get] for a flow that never started, or was purged.
var ErrNotFound = flowstore.ErrNotFound

// A State is where a flow stands.
type State string

// The states of a flow.
const (
	Running  State = "running"
	Undoing  State = "undoing"
	Done     State = "done"
	Undone   State = "undone"
	Dead     State = "dead"     // it cannot go on, and waits for an operator
	Resolved State = "resolved" // an operator has closed the dead flow; neither Done nor Undone ran
)

// A Flow is one run of a [Definition].
type Flow[S any] struct {
	ID    string // as given to Start
	Data  S
	State State
	// Step is the step that the flow waits for, undoes, or died of; otherwise empty.
	Step string
	// Cause is set once the flow has begun to undo.
	Cause *Cause
}

// A Cause says why a flow is undone.
type Cause struct {
	Step              string
	Refused, TimedOut bool   // if neither is set, an operator undid the flow
	Reason            string // the participant's or the operator's words, or the deadline that passed
}

func view[S any](f *flowstate.Flow) (Flow[S], error) {
	data, err := decodeData[S](f.Data)
	v := Flow[S]{ID: f.AggregateID, Data: data, State: State(f.State), Step: f.Step()}
	if c := f.Cause; c != nil {
		v.Cause = &Cause{Step: c.Step, Refused: c.Kind == flowstate.EntryRefused, TimedOut: c.Kind == flowstate.EntryTimedOut, Reason: c.Reason}
	}
	return v, err
}

// Start begins a flow in the caller's transaction: it stores the flow, its first request and its deadline. The flow
// runs if, and only if, the transaction commits. id is the aggregate id of its requests and of the events that it
// awaits: 1 to 255 bytes without control characters. Start takes three round trips.
//
// If the id is taken, Start changes nothing and returns [ErrExists]. It waits for a concurrent transaction that has
// started the same id.
func Start[S any](ctx context.Context, tx pgx.Tx, def Definition[S], id string, data S) error {
	t, err := flowstore.Pgx(def.schema(), tx)
	if err != nil {
		return fmt.Errorf("flow: %w", err)
	}
	return start(ctx, t, def, id, data)
}

// StartSQL is [Start] for a database/sql transaction; see [outbox.SQLTx].
func StartSQL[S any](ctx context.Context, tx outbox.SQLTx, def Definition[S], id string, data S) error {
	t, err := flowstore.SQL(def.schema(), tx)
	if err != nil {
		return fmt.Errorf("flow: %w", err)
	}
	return start(ctx, t, def, id, data)
}

func start[S any](ctx context.Context, tx flowstore.Tx, d Definition[S], id string, data S) error {
	def, err := d.compile()
	if err != nil {
		return err
	}
	failed := func(err error) error { return fmt.Errorf("flow: start %s %.80q: %w", d.Name, id, err) }
	encoded, err := json.Marshal(&data)
	if err == nil {
		_, err = decodeData[S](encoded) // every later step reads it back
	}
	if err != nil {
		return failed(err)
	}
	// All events of the flow share this one's aggregate and trace.
	e := mesh.Event{Consumer: "any", Type: "any", AggregateType: def.AggregateType, AggregateID: id, Payload: encoded}
	e.Trace(ctx)
	if err := e.Validate(); err != nil {
		return failed(err)
	}
	now, err := tx.Now(ctx)
	if err != nil {
		return err
	}
	result, err := flowstate.Start(def, flowstate.Flow{ID: uuid.Must(uuid.NewV7()).String(), AggregateID: id, TraceID: e.TraceID, Data: encoded}, now)
	if err != nil {
		return failed(err)
	}
	inserted, err := tx.Insert(ctx, result)
	if err == nil && !inserted {
		return fmt.Errorf("%w: %s %q", ErrExists, d.Name, id)
	}
	return err
}

// Get reads a flow, or returns [ErrNotFound]. db may be a transaction. The data of an erased flow is the zero value.
func Get[S any](ctx context.Context, db outbox.Querier, def Definition[S], id string) (Flow[S], error) {
	return get(ctx, anydriver.PgxQuerier{DB: db}, def, id)
}

// GetSQL is [Get] for database/sql. db may be a *sql.DB or a transaction.
func GetSQL[S any](ctx context.Context, db outbox.SQLTx, def Definition[S], id string) (Flow[S], error) {
	conn, err := anydriver.SQLTx(db)
	if err != nil { // not a transaction, which a read does not need
		conn = anydriver.SQL{DB: db}
	}
	return get(ctx, conn, def, id)
}

func get[S any](ctx context.Context, db anydriver.Querier, def Definition[S], id string) (Flow[S], error) {
	if err := def.schema().Check(); err != nil {
		return Flow[S]{}, err
	}
	row, err := flowstore.Find(ctx, db, def.schema(), def.Name, id)
	if err != nil {
		return Flow[S]{}, err
	}
	f, err := view[S](&row.Flow)
	if err != nil {
		return Flow[S]{}, fmt.Errorf("flow: read %s %q: %w", def.Name, id, err)
	}
	return f, nil
}
