package meshtype

import (
	"time"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/invoke"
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

// Closed reports whether no attempt is planned or wanted any more.
func (r *Record) Closed() bool { return r.Status == RecordDispatched || r.Status == RecordSkipped }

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
	ErrorMessage string        `json:"errorMessage,omitempty"` // of a success its note, see mesh.Delivery.Note
}

// A BlockedKey is an aggregate whose events wait, at an ordered subscription, until one of them
// succeeds, is exhausted, or is skipped by an operator.
type BlockedKey struct {
	AggregateType, AggregateID string
	Head                       Record    // of the event that blocks the others
	Since                      time.Time // when the head failed first
	NextRetryAt                time.Time // of the head
	Followers                  int       // that wait behind it; -1: not known
}
