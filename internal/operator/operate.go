package operator

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
)

// An Operator replays, skips and marks events manually. Each operation raises the event's generation in the failure
// record by compare-and-set, and then updates the row. Attempts of an older generation that are still running no longer
// change the event.
//
// Its methods are safe for concurrent use. Of two conflicting calls, one wins and the other gets a [StateError].
type Operator struct {
	DB     *pgxpool.Pool
	Mesh   *mesh.Mesh
	Schema Schema // default "mesh"
}

func (o Operator) db() readcommitted.DB { return readcommitted.DB{Pool: o.DB} }
func (o Operator) schema() Schema       { return cmp.Or(o.Schema, DefaultSchema) }

// An Action says who performs an operation and why. Both are stored in the failure record.
type Action struct {
	By, Reason string
	// ID of the job or request, if any. [Operator.ReplayMany] uses it to recognise targets that it has already
	// replayed.
	ID string
	// ResetRetries gives a replayed event a fresh budget of retries. Without it an exhausted
	// event gets one more attempt.
	ResetRetries bool
	// ErrorCode and ErrorMessage of an event that is marked failed; default "operator".
	ErrorCode, ErrorMessage string
	// Match, if set, is called with the event's current [Version]. If it returns an error, the operation fails with
	// that error. If the event's record changes after the call, the operation starts over and calls Match again.
	Match func(version string) error
}

// Version identifies the current state of an event and of its owner's failure record (nil if there is none).
// It changes with every transition of either. It consists of digits, letters and dots.
func Version(row store.Row, rec *meshtype.Record) string {
	h := fnv.New64a()
	fmt.Fprintf(h, "%s %d %d %s %d %d", row.ID, row.Generation, row.Attempt, row.Status, row.RetryCount, row.UpdatedAt.UnixMicro())
	if rec != nil {
		fmt.Fprintf(h, " %d %s %d %d", rec.Generation, rec.Status, rec.RetryCount, rec.UpdatedAt.UnixNano())
	}
	return fmt.Sprintf("%d.%d.%016x", row.Generation, row.Attempt, h.Sum64())
}

// A StateError reports that an event's state does not allow an operation.
type StateError struct {
	Op      string // replay, replace, skip, fail or dispatch
	EventID string
	Status  string // the event's status at that time
	Reason  string // why the operation was refused, if the status does not explain it
}

func (e *StateError) Error() string {
	if e.Reason != "" {
		return fmt.Sprintf("outbox: cannot %s event %s: %s", e.Op, e.EventID, e.Reason)
	}
	return fmt.Sprintf("outbox: cannot %s event %s: it is %s", e.Op, e.EventID, e.Status)
}

// The operations that [Operator.DecideMany] takes. Their names appear in errors.
const (
	OpReplay   = "replay"
	OpSkip     = "skip"
	OpFail     = "fail"
	OpDispatch = "dispatch"
)

// The relay's own operations.
const (
	opPark        = "park"
	opApplyRecord = "settle"
)

// statusAfter is the status of a row after an operation.
var statusAfter = map[string]string{OpReplay: store.StatusPending, OpSkip: store.StatusSkipped, OpFail: store.StatusFailed, OpDispatch: store.StatusDispatched}

// allowedFrom lists the statuses from which each operation may start.
var allowedFrom = map[string][]string{
	OpReplay:   {store.StatusFailed, store.StatusSkipped},
	OpSkip:     {store.StatusPending, store.StatusDispatching, store.StatusFailed},
	OpFail:     {store.StatusPending, store.StatusDispatching, store.StatusFailed},
	OpDispatch: {store.StatusPending, store.StatusDispatching, store.StatusFailed},
	OpReplace:  {store.StatusFailed, store.StatusSkipped},
	opPark:     {store.StatusPending, store.StatusDispatching}, // a lost message may no longer fit
}

// Replay delivers a failed or skipped event again, to the subscription that owns its consumer. The event keeps its
// RetryCount. Replay refuses an event that was sent before if its consumer no longer has an owner. If the owner is
// merely not running, the event waits.
func (o Operator) Replay(ctx context.Context, id string, a Action) (store.Row, error) {
	return o.decideOne(ctx, OpReplay, id, a)
}

// Skip marks an event that is not handled as skipped, so it is not delivered again. A running handler may finish;
// the event stays skipped. A flow that misses a reply or an awaited event this way is flagged when it ends.
func (o Operator) Skip(ctx context.Context, id string, a Action) (store.Row, error) {
	return o.decideOne(ctx, OpSkip, id, a)
}

// Fail marks an event as failed, as a failed attempt does: RetryCount increases by 1, and the event is retried if it
// has retries left.
func (o Operator) Fail(ctx context.Context, id string, a Action) (store.Row, error) {
	return o.decideOne(ctx, OpFail, id, a)
}

// Dispatch marks an event as done.
func (o Operator) Dispatch(ctx context.Context, id string, a Action) (store.Row, error) {
	return o.decideOne(ctx, OpDispatch, id, a)
}

// decideOne is [Operator.DecideMany] for one event, whose row it returns.
func (o Operator) decideOne(ctx context.Context, op, id string, a Action) (store.Row, error) {
	if err := store.CheckUUID("id", id); err != nil {
		return store.Row{}, err
	}
	r := &targetState{Replayed: &Replayed{ID: id}, op: op, wantGeneration: AnyGeneration, single: true}
	o.decidePart(ctx, []*targetState{r}, a)
	return r.after, r.Err
}

// Get reads an event, its failed attempts, and its owner's failure record, which is nil if there is none. Pass the row
// and the record to [Version] for the event's version.
func (o Operator) Get(ctx context.Context, id string) (store.Row, []Attempt, *meshtype.Record, error) {
	row, attempts, err := o.schema().Get(ctx, o.db(), id)
	if err != nil {
		return store.Row{}, nil, nil, err
	}
	owner, err := o.owner(ctx, row.Consumer)
	if err != nil || owner == "" {
		return row, attempts, nil, err
	}
	rec, _, err := engine.Of(o.Mesh).Ledger.Record(ctx, owner, id)
	return row, attempts, rec, err
}

// owner is the name of the subscription that owns a consumer, "" if none does yet.
func (o Operator) owner(ctx context.Context, consumer string) (string, error) {
	d, _, err := engine.Of(o.Mesh).Registry.Owner(ctx, consumer)
	return d.Subscription, err
}

// ownerForDecision is like owner, but fails while the consumer is being moved: a skip stored only in the row would not
// stop the event's message. The relay's opPark is exempt, because an unpublishable event has no message and an error
// would stop the relay.
func (o Operator) ownerForDecision(ctx context.Context, op, consumer string) (string, error) {
	owner, err := o.owner(ctx, consumer)
	if err == nil && owner == "" && op != opPark {
		err = engine.Of(o.Mesh).Registry.RefuseMoving(ctx, consumer)
	}
	return owner, err
}

// mayAwaitAck reports whether the stream may have a message of the row that an owner would still handle.
func mayAwaitAck(row store.Row) bool {
	return row.Status == store.StatusDispatching || row.Status == store.StatusFailed
}

// formerOwner names the removed subscription from which a consumer's next owner takes its messages and failure records.
// A removed tap has none, since its messages are deleted.
func (o Operator) formerOwner(ctx context.Context, consumer string) (string, error) {
	registry := engine.Of(o.Mesh).Registry
	all, err := registry.Taps(ctx)
	if err != nil || !all[consumer].RemovedAt.IsZero() {
		return "", err
	}
	former, err := registry.FormerOwner(ctx, consumer, "")
	if former == nil {
		return "", err
	}
	return former.Subscription, nil
}

// checkTransition returns a [StateError] unless allowedFrom permits the operation. It uses the record's status if the
// record is ahead of the row. Dispatched is final, whether the row or the record says so.
func checkTransition(op string, row store.Row, rec *meshtype.Record) error {
	if err := checkReplaced(op, row, rec); err != nil {
		return err
	}
	if (op == OpReplay || op == OpReplace) && row.ContentType == mesh.ErasedContentType {
		return &StateError{Op: op, EventID: row.ID, Status: row.Status, Reason: "its payload was erased"}
	}
	status := row.Status
	// A replacement that never committed; see lostReplacement.
	lost := isReplacement(rec) && rec.Generation == row.Generation && status == store.StatusFailed
	if rec != nil && rec.Generation >= row.Generation && status != store.StatusDispatched && !lost {
		switch rec.Status {
		case meshtype.RecordReplaying:
			if rec.Generation > row.Generation {
				status = store.StatusPending
			}
		case meshtype.RecordFailed, meshtype.RecordSkipped, meshtype.RecordDispatched:
			status = rec.Status
		}
	}
	if slices.Contains(allowedFrom[op], status) || op == opPark && status == store.StatusFailed && row.NextRetryAt != nil {
		return nil
	}
	return &StateError{Op: op, EventID: row.ID, Status: status}
}
