package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/obs/measure"
	"jetmesh/internal/outbox/generation"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/text/errortext"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// Every replay has up to three steps. The failure record moves to the next generation (nextRecord), the owner's row is
// updated to match (applyRecords), and one message goes to the subscription (sendTo). Skips and marks take the first
// two steps. A refill takes only the last.

// firstRecord builds an initial failure record for an event that has none.
func firstRecord(e *mesh.Event, subscription string, retryCount, maxRetries int, now time.Time) *meshtype.Record {
	return &meshtype.Record{
		EventID: e.ID, Subscription: subscription, Source: e.Source, Consumer: e.Consumer, EventType: e.Type,
		AggregateType: e.AggregateType, AggregateID: e.AggregateID, IdempotencyKey: e.IdempotencyKey, TraceID: e.TraceID,
		Generation: e.Generation, RetryCount: retryCount, MaxRetries: maxRetries, CreatedAt: now,
	}
}

// nextRecord is the record after an operation.
func nextRecord(op string, r meshtype.Record, rowGeneration int, a Action, now time.Time) *meshtype.Record {
	r.Generation = generation.ForDecision(rowGeneration, &r)
	r.UpdatedAt = now
	r.Starts = 0 // handler starts are counted per generation
	r.DecidedBy = a.By
	r.Reason = a.Reason
	r.DecisionID = a.ID
	r.NextRetryAt = time.Time{}
	r.Exhausted = false
	r.WaitsInOutbox = false
	switch op {
	case OpReplay:
		r.Status = meshtype.RecordReplaying
		if a.ResetRetries {
			r.RetriesBefore = r.RetryCount
			r.FailingSince = time.Time{}
		}
	case OpSkip:
		r.Status = meshtype.RecordSkipped
	case OpDispatch:
		r.Status = meshtype.RecordDispatched
		r.ErrorCode = ""
		r.ErrorMessage = ""
	case OpFail:
		a.ErrorCode = cmp.Or(a.ErrorCode, "operator")
		a.ErrorMessage = cmp.Or(a.ErrorMessage, "marked failed by an operator")
		r.Fail(a.ErrorCode, a.ErrorMessage)
		r.Marked = true
	case opPark:
		r.Fail(a.ErrorCode, a.ErrorMessage)
		r.Exhausted = true
		r.NextRetryAt = time.Time{}
	}
	return &r
}

// decideAt stores the record of a replay to a subscription. If the subscription is a webhook queue that is full, it
// stores nothing and returns an error.
func (o checkedOperator) decideAt(ctx context.Context, to *meshtype.SubscriptionState, rec *meshtype.Record, revision uint64) error {
	if to.Queue != nil {
		if depths, err := hookqueue.Of(o.Mesh).Depths(ctx, to.Name); err != nil || depths.Room(to.Name) == 0 {
			return cmp.Or(err, hookqueue.ErrFull)
		}
	}
	return engine.Of(o.Mesh).Ledger.DecideAt(ctx, to, rec, revision)
}

// publishReplay sends an event to one subscription, in the generation of its record.
func (o checkedOperator) publishReplay(ctx context.Context, to *meshtype.SubscriptionState, e mesh.Event, rec *meshtype.Record) error {
	return o.sendTo(ctx, to, "", new(Refilled), replayOf(e, to, rec))
}

func replayOf(e mesh.Event, to *meshtype.SubscriptionState, rec *meshtype.Record) mesh.Event {
	e.Generation = rec.Generation
	e.Failures = 0
	e.LastAttempt = 0
	if to.Kind == meshtype.KindOwner {
		e.Failures = rec.RetryCount
	}
	return e
}

// sendTo publishes events to one subscription only, and counts them in done. A refill does not raise the records'
// generation, so it passes a run name that replaces the generation in the message ids.
func (o checkedOperator) sendTo(ctx context.Context, to *meshtype.SubscriptionState, run string, done *Refilled, events ...mesh.Event) error {
	msgs := make([]*nats.Msg, len(events))
	for i, e := range events {
		subject, id := o.Mesh.Names.ReplaySubject(to.Name, e.Consumer, e.Type), wire.ReplayID(e.ID, to.Name, e.Generation)
		if to.Queue != nil {
			subject = hookstream.Of(o.Mesh.Names).QueueSubject(to.Name)
		}
		if run != "" {
			id = wire.RefillID(e.ID, to.Name, run)
		}
		msgs[i] = e.Message(subject, id)
	}
	acks, errs := natsconn.Of(o.Mesh.JetStream()).PublishAll(ctx, msgs...)
	for i, ack := range acks {
		switch {
		case errs[i] != nil:
		case ack.Duplicate:
			done.Duplicate++
		default:
			done.Published++
		}
	}
	return cmp.Or(errs...)
}

// Only a single-row statement may wait for a lock. A statement that holds other rows while it waits could deadlock with
// the relay.
const (
	lockRowWaiting     = "for no key update of o"
	lockRowsSkipLocked = "for update of o skip locked"
)

const applyRecordsSQL = `
with due as (
	select * from unnest($1::uuid[], $2::int[], $3::int[], $4::text[], $5::text[], $6::text[], $7::text[], $8::float8[])
		as u (id, generation, retry_count, code, message, status, tracked, retry_in)
), mine as (
	select o.seq from {{schema}}.outbox o join due on due.id = o.id
	where o.generation < due.generation and o.status <> 'dispatched' {{lock}}
)
update {{schema}}.outbox o set status = due.status, tracked_status = due.tracked, generation = due.generation, attempt = 0,
	retry_count = greatest(o.retry_count, due.retry_count), next_retry_at = now() + due.retry_in * interval '1 ms',
	error_code = due.code, error_message = due.message, updated_at = now(),
	settled_at = case when due.status in ('dispatched', 'skipped') then now() end
from due where o.id = due.id and o.seq in (select seq from mine) returning o.id::text`

const wakeRelay = `select pg_notify($1, '') from ` + store.WriterState + ` where relay_asleep`

// applyRecords applies records to their rows, wakes the relay, and returns the ids of the rows that changed.
func (s Schema) applyRecords(ctx context.Context, db readcommitted.DB, lock string, records ...*meshtype.Record) (changed []string, err error) {
	n := len(records)
	ids, statuses, generations, retries := make([]string, n), make([]string, n), make([]int, n), make([]int, n)
	codes, messages, tracked, retryIn := make([]*string, n), make([]*string, n), make([]*string, n), make([]*float64, n)
	for i, r := range records {
		if isReplacement(r) && r.Status == meshtype.RecordSkipped {
			r = lostReplacement(*r)
		}
		ids[i] = r.EventID
		generations[i] = r.Generation
		retries[i] = r.RetryCount
		statuses[i], tracked[i] = statusOf(r)
		if r.ErrorCode != "" {
			codes[i] = &r.ErrorCode
			messages[i] = new(errortext.Storable(r.ErrorMessage))
		}
		if !r.NextRetryAt.IsZero() {
			retryIn[i] = new(measure.Milliseconds(r.NextRetryAt.Sub(r.UpdatedAt))) // send a duration, because the record's times come from another clock
		}
	}
	batch := readcommitted.NewBatch()
	update := s.SQL(strings.Replace(applyRecordsSQL, "{{lock}}", lock, 1))
	batch.Queue(update, ids, generations, retries, codes, messages, statuses, tracked, retryIn).Query(func(rows pgx.Rows) (err error) {
		changed, err = pgx.CollectRows(rows, pgx.RowTo[string])
		return err
	})
	batch.Queue(s.SQL(wakeRelay), store.Schema(s).Channel())
	err = db.Send(ctx, batch)
	return changed, err
}

// applyRecord updates an event's row to match its failure record, and returns the row. If a handler that started before
// the operator's decision has finished the event meanwhile, the row stays as it is and the error is a [StateError].
func (s Schema) applyRecord(ctx context.Context, db readcommitted.DB, op string, r *meshtype.Record) (store.Row, error) {
	changed, err := s.applyRecords(ctx, db, lockRowWaiting, r)
	if err != nil {
		return store.Row{}, fmt.Errorf("outbox: %s event %s: %w", op, r.EventID, err)
	}
	if r.Subscription == "" && len(changed) == 0 {
		return store.Row{}, mesh.ErrConflict // no owner, so no record: the row's generation decides between concurrent calls
	}
	row, _, err := s.Get(ctx, db, r.EventID)
	if err == nil && row.Generation < r.Generation {
		err = &StateError{Op: op, EventID: row.ID, Status: row.Status}
	}
	return row, err
}

// statusOf returns the status and the tracked_status that a row gets from a failure record.
func statusOf(r *meshtype.Record) (status string, tracked *string) {
	switch r.Status {
	case meshtype.RecordReplaying:
		return store.StatusPending, new(store.TrackReplay)
	case meshtype.RecordSkipped:
		return store.StatusSkipped, new(store.StatusSkipped)
	case meshtype.RecordDispatched:
		return store.StatusDispatched, nil
	default:
		if r.Exhausted {
			return store.StatusFailed, new(store.StatusFailed)
		}
		return store.StatusFailed, new(store.TrackRetry)
	}
}

// closeOvertakenRecord sets a decision's record to dispatched, because a handler settled the row before the decision
// reached it.
func closeOvertakenRecord(ctx context.Context, m *mesh.Mesh, row store.Row, decided *meshtype.Record) error {
	rec, revision, err := engine.Of(m).Ledger.Record(ctx, decided.Subscription, row.ID)
	if err != nil || rec == nil || rec.Generation != decided.Generation || rec.Status == meshtype.RecordDispatched {
		return err
	}
	rec.Status = meshtype.RecordDispatched
	rec.RetryCount = row.RetryCount
	rec.Exhausted = false
	rec.NextRetryAt = time.Time{}
	rec.ErrorCode, rec.ErrorMessage = "", ""
	if err := engine.Of(m).Ledger.Decide(ctx, rec, revision); !errors.Is(err, mesh.ErrConflict) {
		return err
	}
	return nil // the process that changed the record will also find the row dispatched
}

// retriesAt returns how many failures exhaust an event at a subscription. own is the event's MaxRetries, which applies
// only at its owner; 0 means not set.
func (o Operator) retriesAt(ctx context.Context, subscription string, own int) (int, error) {
	n := mesh.MaxRetries(own)
	if own != 0 || subscription == "" {
		return n, nil
	}
	_, _, err := kv.Open(o.Mesh.JetStream(), o.Mesh.Names.FloorsBucket()).Load(ctx, floors.Retries.Key(subscription), &n)
	return n, err
}
