package mesh

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/jsx/kv"
	"jetmesh/mesh/event"
)

// States of a [Record].
const (
	RecordFailed     = "failed"     // waits for NextRetryAt, or is exhausted
	RecordDispatched = "dispatched" // closed: a later attempt succeeded, or an operator said so
	RecordSkipped    = "skipped"    // an operator made it unnecessary
	RecordReplaying  = "replaying"  // an operator asked for another attempt, which has not ended
	RecordStarted    = "started"    // never failed; a redelivery whose handler has not ended
)

// keptAttempts bounds the attempts a record and a dead letter keep: the latest ones.
const keptAttempts = 20

// A Record is the failure ledger's entry about one event at one subscription, in the KV
// bucket mesh-failures under <subscription>.<eventId>. It exists only for events that failed, were
// delivered again, or were decided by an operator, and it decides; the outbox row follows it.
type Record struct {
	EventID        string    `json:"eventId"`
	Subscription   string    `json:"subscription"`
	Source         string    `json:"source,omitempty"`
	Consumer       string    `json:"consumer"`
	EventType      string    `json:"eventType"`
	AggregateType  string    `json:"aggregateType"`
	AggregateID    string    `json:"aggregateId"`
	IdempotencyKey string    `json:"idempotencyKey,omitempty"`
	TraceID        string    `json:"traceId,omitempty"`
	Generation     int       `json:"generation"`
	Status         string    `json:"status"`
	RetryCount     int       `json:"retryCount"`
	MaxRetries     int       `json:"maxRetries"`
	Exhausted      bool      `json:"exhausted"`
	Starts         int       `json:"starts,omitempty"`        // of the handler since its last outcome, from the second delivery on
	RetriesBefore  int       `json:"retriesBefore,omitempty"` // of RetryCount, what a reset took out of the budget
	NextRetryAt    time.Time `json:"nextRetryAt,omitzero"`
	ErrorCode      string    `json:"errorCode,omitempty"`
	ErrorMessage   string    `json:"errorMessage,omitempty"`
	Attempts       []Attempt `json:"attempts"`            // the latest 20
	DecidedBy      string    `json:"decidedBy,omitempty"` // the operator who raised the generation last
	Reason         string    `json:"reason,omitempty"`
	DecisionID     string    `json:"decisionId,omitempty"` // of the operator's job or request, where it has one
	Marked         bool      `json:"marked,omitempty"`     // it failed by an operator's word, not by an attempt
	CreatedAt      time.Time `json:"createdAt"`
	UpdatedAt      time.Time `json:"updatedAt"`
}

// Fail counts a failure without a run of the handler, as of an operator, and plans the next
// attempt by the default backoff while the budget lasts.
func (r *Record) Fail(code, message string) {
	r.FailWith(invoke.Failed(code, "%s", message), event.Backoff{})
}

// FailWith counts a failure at UpdatedAt, and plans the next attempt while the budget lasts. Failures of events and of
// compensation commands are counted by it alike.
func (r *Record) FailWith(f *invoke.Failure, b event.Backoff) {
	r.Status, r.Marked = RecordFailed, false
	r.RetryCount++
	r.ErrorCode, r.ErrorMessage = f.Code, bounds.Clip(f.Text, bounds.MaxErrorText)
	r.Exhausted, r.NextRetryAt = f.Permanent || r.exhausted(), time.Time{}
	if r.Exhausted {
		return
	}
	delay := f.Delay
	if delay < 0 {
		delay = b.Delay(r.RetryCount)
	}
	r.NextRetryAt = r.UpdatedAt.Add(delay)
}

// failedAgain reports whether the event has failed since a job replayed it, and has had no operator decision since.
func failedAgain(r *Record) bool {
	return r.DecisionID != "" && r.Status == RecordFailed && !r.Marked
}

// exhausted reports whether no retry is left. RetryCount is the history of the event and is
// never set back; a reset counts the budget from there.
func (r *Record) exhausted() bool { return r.RetryCount-r.RetriesBefore >= r.MaxRetries }

// An Attempt is one run of a handler as a [Record] and a [DeadLetter] keep it.
type Attempt struct {
	Number       int           `json:"attempt"` // counts on over generations
	Generation   int           `json:"generation,omitempty"`
	Instance     string        `json:"instance"`
	StartedAt    time.Time     `json:"startedAt"`
	Duration     time.Duration `json:"durationNs"`
	ErrorCode    string        `json:"errorCode,omitempty"`
	ErrorMessage string        `json:"errorMessage,omitempty"` // of a success its note, see [Delivery.Note]
}

// lastAttempt is the number of the last attempt that was recorded.
func lastAttempt(r *Record) int {
	if len(r.Attempts) == 0 {
		return 0
	}
	return r.Attempts[len(r.Attempts)-1].Number
}

// overtook reports whether the record holds an attempt of this instance, and a later one.
func overtook(r *Record, attempt int, instance string) bool {
	return r != nil && lastAttempt(r) > attempt &&
		slices.ContainsFunc(r.Attempts, func(a Attempt) bool { return a.Number == attempt && a.Instance == instance })
}

func newRecord(e *event.Event, subscription string, now time.Time) *Record {
	return &Record{
		Status: RecordStarted, EventID: e.ID, Subscription: subscription, Source: e.Source, Consumer: e.Consumer, EventType: e.Type,
		AggregateType: e.AggregateType, AggregateID: e.AggregateID, IdempotencyKey: e.IdempotencyKey, TraceID: e.TraceID, CreatedAt: now,
	}
}

// conclude adds an attempt that has ended, at a durable or a queue. f is nil for a success.
func conclude(r *Record, a Attempt, f *invoke.Failure, b event.Backoff) {
	r.Status, r.Starts, r.NextRetryAt = RecordDispatched, 0, time.Time{}
	r.ErrorCode, r.ErrorMessage, r.Exhausted = "", "", false
	if f != nil {
		r.FailWith(f, b)
		a.ErrorCode, a.ErrorMessage = r.ErrorCode, r.ErrorMessage
	}
	r.Attempts = append(r.Attempts, a)
	r.Attempts = r.Attempts[max(0, len(r.Attempts)-keptAttempts):]
}

// headerRoom is kept free of max_payload for the headers of records and outcomes.
const headerRoom = 1 << 10

// ErrUnreadable means that a stored failure record does not decode, for example after a manual edit. Delete its key
// in the bucket, and the event's row alone counts.
var ErrUnreadable = errors.New("the record does not decode: delete its key in the bucket of failure records")

// Ledger reads and writes records. Reads ask the stream's leader: the bucket has no
// direct access, see [Topology].
type Ledger struct {
	*kv.Bucket
	bus  *Bus
	fill fill
}

// NewLedger opens the bucket of failure records.
func NewLedger(b *Bus) *Ledger {
	return &Ledger{Bucket: kv.Open(b.JS, b.Names.FailuresBucket()), bus: b}
}

func (l *Ledger) RecordSubject(subscription, eventID string) string {
	return l.Subject(subscription + "." + eventID)
}

// Record returns nil without error when there is no record. The revision is 0 only where there
// never was one: a deleted record has the revision of its deletion.
func (l *Ledger) Record(ctx context.Context, subscription, eventID string) (r *Record, revision uint64, err error) {
	data, revision, found, err := l.Get(ctx, subscription+"."+eventID)
	if !found {
		return nil, revision, err
	}
	if err := json.Unmarshal(data, &r); err != nil {
		return nil, 0, fmt.Errorf("mesh: failure record of event %s: %w: %w", eventID, ErrUnreadable, err)
	}
	return r, revision, nil
}

// Store stores the record if its revision is still the given one, else [ErrConflict]. Of a
// record that is larger than the server's max_payload the oldest attempts go.
func (l *Ledger) Store(ctx context.Context, r *Record, revision uint64) (uint64, error) {
	data, err := l.encode(r)
	if err != nil {
		return 0, err
	}
	return l.Put(ctx, recordKey(r), data, revision)
}

func recordKey(r *Record) string { return r.Subscription + "." + r.EventID }

func (l *Ledger) encode(r *Record) ([]byte, error) {
	for {
		data, err := json.Marshal(r)
		if err != nil {
			return nil, fmt.Errorf("mesh: encode failure record of event %s: %w", r.EventID, err)
		}
		if len(data) <= int(l.JS.Conn().MaxPayload())-headerRoom || len(r.Attempts) <= 1 {
			return data, nil
		}
		r.Attempts = r.Attempts[1:]
	}
}

// IsConflict recognises a lost compare-and-set: 10071 from a single server, 10164 from a
// cluster under contention.
//
// Deprecated: [Documents.Put] returns [ErrConflict].
func IsConflict(err error) bool {
	return kv.IsConflict(err)
}
