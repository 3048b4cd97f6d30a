package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/readcommitted"
	"jetmesh/mesh"
)

// An Operator does what a person at 3 a.m. needs: replay, skip, and marks by hand. Each
// operation raises the event's generation in the failure record by compare-and-set, and the row
// follows; whatever still runs for an older generation changes nothing any more. Its methods
// are safe for concurrent use: of two that meet, one wins and the other gets a [StateError].
type Operator struct {
	DB     *pgxpool.Pool
	Mesh   *mesh.Mesh
	Schema Schema // default "mesh"
}

func (o Operator) db() readcommitted.DB { return readcommitted.DB{Pool: o.DB} }

// An Action says who does something and why; both are kept in the failure record.
type Action struct {
	By, Reason string
	// ID of the job or request, where it has one: by it [Operator.ReplayMany] knows what it has done already.
	ID string
	// ResetRetries gives a replayed event a fresh budget of retries. Without it an exhausted
	// event gets one more attempt.
	ResetRetries bool
	// ErrorCode and ErrorMessage of an event that is marked failed; default "operator".
	ErrorCode, ErrorMessage string
	// Match, where it is set, refuses the operation by its error if the event is at another [Version] than the operator
	// has seen. It is asked before each attempt, which fails if the event's record changes after that.
	Match func(version string) error
}

// Version names what an event and its owner's failure record (nil: it has none) are like at the moment: it changes with
// every transition of either. It consists of digits, letters and dots.
func Version(row Row, rec *mesh.Record) string {
	h := fnv.New64a()
	fmt.Fprintf(h, "%s %d %d %s %d %d", row.ID, row.Generation, row.Attempt, row.Status, row.RetryCount, row.UpdatedAt.UnixMicro())
	if rec != nil {
		fmt.Fprintf(h, " %d %s %d %d", rec.Generation, rec.Status, rec.RetryCount, rec.UpdatedAt.UnixNano())
	}
	return fmt.Sprintf("%d.%d.%016x", row.Generation, row.Attempt, h.Sum64())
}

// A StateError refuses an operation that the event's state does not allow.
type StateError struct {
	Op      string // replay, skip, fail or dispatch
	EventID string
	Status  string // of the event when it was refused
	Reason  string // where it is not the status
}

func (e *StateError) Error() string {
	if e.Reason != "" {
		return fmt.Sprintf("outbox: cannot %s event %s: %s", e.Op, e.EventID, e.Reason)
	}
	return fmt.Sprintf("outbox: cannot %s event %s: it is %s", e.Op, e.EventID, e.Status)
}

// The operations. Their names stand in errors.
const (
	opReplay   = "replay"
	opSkip     = "skip"
	opFail     = "fail"
	opDispatch = "dispatch"
	opPark     = "park" // the relay's own
	opFollow   = "settle"
)

// The operations that [Operator.DecideMany] takes.
const (
	OpReplay   = opReplay
	OpSkip     = opSkip
	OpFail     = opFail
	OpDispatch = opDispatch
)

// leadsTo is the status of a row after an operation.
var leadsTo = map[string]string{opReplay: StatusPending, opSkip: StatusSkipped, opFail: StatusFailed, opDispatch: StatusDispatched}

// The state table: which statuses an operation may start from.
var allowedFrom = map[string][]string{
	opReplay:   {StatusFailed, StatusSkipped},
	opSkip:     {StatusPending, StatusDispatching, StatusFailed},
	opFail:     {StatusPending, StatusDispatching, StatusFailed},
	opDispatch: {StatusPending, StatusDispatching, StatusFailed},
	opPark:     {StatusPending},
}

// Replay delivers a failed or skipped event again, to the subscription that owns it. Its
// retryCount stays. One that was published before is refused where its consumer has no owner any more, and
// waits where that is away.
func (o Operator) Replay(ctx context.Context, id string, a Action) (Row, error) {
	return o.do(ctx, opReplay, id, a)
}

// Skip makes an event that is not dispatched unnecessary. A handler that is running may finish;
// the event stays skipped.
func (o Operator) Skip(ctx context.Context, id string, a Action) (Row, error) {
	return o.do(ctx, opSkip, id, a)
}

// Fail marks an event failed like a failed handler does: retryCount + 1, and another attempt
// while the budget lasts.
func (o Operator) Fail(ctx context.Context, id string, a Action) (Row, error) {
	return o.do(ctx, opFail, id, a)
}

// Dispatch marks an event as done.
func (o Operator) Dispatch(ctx context.Context, id string, a Action) (Row, error) {
	return o.do(ctx, opDispatch, id, a)
}

func (o Operator) do(ctx context.Context, op, id string, a Action) (Row, error) {
	o.Schema = cmp.Or(o.Schema, DefaultSchema)
	for range 10 {
		row, err := o.try(ctx, op, id, a)
		if !errors.Is(err, mesh.ErrConflict) {
			return row, err
		}
	}
	return Row{}, fmt.Errorf("outbox: %s event %s: %w", op, id, mesh.ErrConflict)
}

func (o Operator) try(ctx context.Context, op, id string, a Action) (Row, error) {
	row, _, err := o.Schema.Get(ctx, o.db(), id)
	if err != nil {
		return Row{}, err
	}
	owner, err := o.owner(ctx, row.Consumer)
	if err != nil {
		return Row{}, err
	}
	var rec *mesh.Record
	var revision uint64
	if owner != "" {
		if rec, revision, err = o.Mesh.Record(ctx, owner, id); err != nil {
			return Row{}, err
		}
	}
	if a.Match != nil {
		if err := a.Match(Version(row, rec)); err != nil {
			return Row{}, err
		}
	}
	if err := check(op, row, rec); err != nil {
		return Row{}, err
	}
	if op == opReplay && owner == "" && row.PublishedAt != nil {
		// It would go to its owner alone, and nobody is known who will ever be that.
		switch name, err := o.Mesh.ClaimedBy(ctx, row.Consumer); {
		case err != nil:
			return Row{}, err
		case name == "":
			return Row{}, unowned(row)
		}
	}
	if row.Source, err = o.Schema.source(ctx, o.db()); err != nil {
		return Row{}, err
	}
	retries, err := o.Mesh.Retries(ctx, owner, row.MaxRetries)
	if err != nil {
		return Row{}, err
	}
	next := recordOf(row, rec, owner, retries, o.Mesh.Now())
	apply(op, next, a)
	if owner != "" {
		if err := o.Mesh.Decide(ctx, next, revision); err != nil {
			return Row{}, err
		}
	}
	row, err = o.Schema.follow(ctx, o.db(), op, next)
	if late := (*StateError)(nil); errors.As(err, &late) && owner != "" {
		if closing := concede(ctx, o.Mesh, row, next); closing != nil {
			return row, errors.Join(err, closing)
		}
	}
	return row, err
}

func unowned(row Row) error {
	return &StateError{Op: opReplay, EventID: row.ID, Status: row.Status,
		Reason: fmt.Sprintf("no subscription owns consumer %s any more: start one, or skip the event", row.Consumer)}
}

// source is the id of the outbox, "" where no relay has taken one for this copy of a database yet.
func (s Schema) source(ctx context.Context, db readcommitted.DB) (id string, err error) {
	if err := db.QueryRow(ctx, s.sql(`select case when home = {{schema}}.home() then source_id::text else '' end from {{schema}}.meta`)).Scan(&id); err != nil {
		return "", fmt.Errorf("outbox: read table meta: %w", err)
	}
	return id, nil
}

// concede closes the record of a decision that came too late for its row, which had been settled by a handler.
func concede(ctx context.Context, m *mesh.Mesh, row Row, decided *mesh.Record) error {
	rec, revision, err := m.Record(ctx, decided.Subscription, row.ID)
	if err != nil || rec == nil || rec.Generation != decided.Generation || rec.Status == mesh.RecordDispatched {
		return err
	}
	rec.Status, rec.RetryCount, rec.Exhausted, rec.NextRetryAt = mesh.RecordDispatched, row.RetryCount, false, time.Time{}
	rec.ErrorCode, rec.ErrorMessage = "", ""
	if err := m.Decide(ctx, rec, revision); !errors.Is(err, mesh.ErrConflict) {
		return err
	}
	return nil // somebody else sees that the row is dispatched
}

// Get reads an event, its failed attempts and the failure record of the subscription that owns it; nil: it has none. Of
// the row and the record [Version] makes the version.
func (o Operator) Get(ctx context.Context, id string) (Row, []Attempt, *mesh.Record, error) {
	o.Schema = cmp.Or(o.Schema, DefaultSchema)
	row, attempts, err := o.Schema.Get(ctx, o.db(), id)
	if err != nil {
		return Row{}, nil, nil, err
	}
	owner, err := o.owner(ctx, row.Consumer)
	if err != nil || owner == "" {
		return row, attempts, nil, err
	}
	rec, _, err := o.Mesh.Record(ctx, owner, id)
	return row, attempts, rec, err
}

// owner is the name of the subscription that owns a consumer, "" if none does yet.
func (o Operator) owner(ctx context.Context, consumer string) (string, error) {
	owners, err := o.Mesh.Owners(ctx)
	if _, known := owners[consumer]; err != nil && !known {
		return "", err
	}
	return strings.TrimPrefix(owners[consumer], o.Mesh.Names.OwnerDurable("")), nil
}

// check refuses what the state table does not allow. The record decides where it is ahead of
// the row; dispatched is absorbing wherever it stands.
func check(op string, row Row, rec *mesh.Record) error {
	if op == opReplay && row.ContentType == mesh.ErasedContentType {
		return &StateError{Op: op, EventID: row.ID, Status: row.Status, Reason: "its payload was erased"}
	}
	status := row.Status
	if rec != nil && rec.Generation >= row.Generation && status != StatusDispatched {
		switch rec.Status {
		case mesh.RecordReplaying:
			if rec.Generation > row.Generation {
				status = StatusPending
			}
		case mesh.RecordFailed, mesh.RecordSkipped, mesh.RecordDispatched:
			status = rec.Status
		}
	}
	for _, from := range allowedFrom[op] {
		if status == from {
			return nil
		}
	}
	return &StateError{Op: op, EventID: row.ID, Status: status}
}

// recordOf is the record to start from: the one there is, or one made of the row.
func recordOf(row Row, rec *mesh.Record, owner string, retries int, now time.Time) *mesh.Record {
	next := &mesh.Record{
		EventID: row.ID, Subscription: owner, Source: row.Source, Consumer: row.Consumer, EventType: row.Type,
		AggregateType: row.AggregateType, AggregateID: row.AggregateID, IdempotencyKey: row.IdempotencyKey, TraceID: row.TraceID,
		RetryCount: row.RetryCount, CreatedAt: now,
	}
	if rec != nil {
		*next = *rec
	}
	next.MaxRetries = retries
	next.Generation = max(next.Generation, row.Generation) + 1
	next.Starts = 0 // those were runs of an older generation
	next.UpdatedAt = now
	return next
}

func apply(op string, r *mesh.Record, a Action) {
	r.DecidedBy, r.Reason, r.DecisionID = a.By, a.Reason, a.ID
	r.NextRetryAt, r.Exhausted = time.Time{}, false
	switch op {
	case opReplay:
		r.Status = mesh.RecordReplaying
		if a.ResetRetries {
			r.RetriesBefore = r.RetryCount
		}
	case opSkip:
		r.Status = mesh.RecordSkipped
	case opDispatch:
		r.Status, r.ErrorCode, r.ErrorMessage = mesh.RecordDispatched, "", ""
	case opFail:
		a.ErrorCode = cmp.Or(a.ErrorCode, "operator")
		a.ErrorMessage = cmp.Or(a.ErrorMessage, "marked failed by an operator")
		r.Fail(a.ErrorCode, a.ErrorMessage)
		r.Marked = true
	case opPark:
		r.Fail(a.ErrorCode, a.ErrorMessage)
		r.Exhausted, r.NextRetryAt = true, time.Time{}
	}
}

// followRow lets the row follow the record. attempt starts again with each generation.
const followRow = `
update {{schema}}.outbox o set status = $3, tracked_status = $4, generation = $2, attempt = 0, retry_count = greatest(retry_count, $5),
	next_retry_at = now() + $6::float8 * interval '1 ms', error_code = $7, error_message = $8, updated_at = now(),
	settled_at = case when $3 in ('dispatched', 'skipped') then now() end
where id = $1 and generation < $2 and status <> 'dispatched'`

// statusOf is the row's status for a record's, and how the row is found by a relay that has to
// publish it.
func statusOf(r *mesh.Record) (status string, tracked *string) {
	track := func(s string) *string { return &s }
	switch r.Status {
	case mesh.RecordReplaying:
		return StatusPending, track(trackReplay)
	case mesh.RecordSkipped:
		return StatusSkipped, track(StatusSkipped)
	case mesh.RecordDispatched:
		return StatusDispatched, nil
	default:
		if r.Exhausted {
			return StatusFailed, track(StatusFailed)
		}
		return StatusFailed, track(trackRetry)
	}
}

// Values of tracked_status beside the statuses themselves.
const (
	trackReplay = "replay" // pending: to be published to its owner alone
	trackRetry  = "retry"  // failed by hand: to be published so when next_retry_at has come
)

func errorColumns(r *mesh.Record) (code, message *string) {
	if r.ErrorCode == "" {
		return nil, nil
	}
	text := cleanText(r.ErrorMessage)
	return &r.ErrorCode, &text
}

// untilRetry is in milliseconds from now: the record's times are another clock's.
func untilRetry(r *mesh.Record) *float64 {
	if r.NextRetryAt.IsZero() {
		return nil
	}
	ms := milliseconds(r.NextRetryAt.Sub(r.UpdatedAt))
	return &ms
}

const wakeRelay = `select pg_notify($1, '') from {{schema}}.meta where relay_asleep`

// follow applies a record's decision to the row and returns it. When the handler of an older generation has
// settled the row meanwhile, it has won.
func (s Schema) follow(ctx context.Context, db readcommitted.DB, op string, r *mesh.Record) (Row, error) {
	status, tracked := statusOf(r)
	code, message := errorColumns(r)
	var changed int64
	batch := readcommitted.NewBatch()
	batch.Queue(s.sql(followRow), r.EventID, r.Generation, status, tracked, r.RetryCount, untilRetry(r), code, message).Exec(func(tag pgconn.CommandTag) error {
		changed = tag.RowsAffected()
		return nil
	})
	batch.Queue(s.sql(wakeRelay), s.channel())
	if err := db.Send(ctx, batch); err != nil {
		return Row{}, fmt.Errorf("outbox: %s event %s: %w", op, r.EventID, err)
	}
	if r.Subscription == "" && changed == 0 {
		return Row{}, mesh.ErrConflict // without a record the row alone decides between two
	}
	row, _, err := s.Get(ctx, db, r.EventID)
	if err != nil {
		return Row{}, err
	}
	if row.Generation < r.Generation {
		return row, &StateError{Op: op, EventID: row.ID, Status: row.Status}
	}
	return row, nil
}

// trackedAs is how rows of a status that left the fast path are tracked.
func trackedAs(status string) []string {
	switch status {
	case StatusFailed:
		return []string{StatusFailed, trackRetry, trackRepublish, trackRedeliver}
	case StatusPending:
		return []string{StatusPending, trackReplay}
	default:
		return []string{status}
	}
}
