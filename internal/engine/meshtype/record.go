package meshtype

import (
	"slices"
	"time"

	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/message/bounds"
	"jetmesh/mesh"
)

// States of a [Record].
const (
	RecordFailed     = "failed"     // the event waits for NextRetryAt, or is exhausted
	RecordDispatched = "dispatched" // closed: a later attempt succeeded, or an operator marked it as handled
	RecordSkipped    = "skipped"    // closed: an operator skipped the event
	RecordReplaying  = "replaying"  // an operator asked for another attempt, which has not ended
	RecordStarted    = "started"    // the event was redelivered or refilled, and has no result in this generation
)

// A Record holds the failure state of one event in one subscription, in the KV bucket mesh-failures under
// <subscription>.<eventId>. It exists only if the event failed, was redelivered, or had an operator's decision. The
// record is authoritative; the outbox row is updated to match it.
type Record struct {
	EventID        string         `json:"eventId"`
	Subscription   string         `json:"subscription"`
	Source         string         `json:"source,omitempty"`
	Consumer       string         `json:"consumer"`
	EventType      string         `json:"eventType"`
	AggregateType  string         `json:"aggregateType"`
	AggregateID    string         `json:"aggregateId"`
	IdempotencyKey string         `json:"idempotencyKey,omitempty"`
	TraceID        string         `json:"traceId,omitempty"`
	Generation     int            `json:"generation"`
	Status         string         `json:"status"`
	RetryCount     int            `json:"retryCount"`
	MaxRetries     int            `json:"maxRetries"`
	Exhausted      bool           `json:"exhausted"`
	Starts         int            `json:"starts,omitempty"`        // handler starts since the last outcome, not counting the first delivery
	RetriesBefore  int            `json:"retriesBefore,omitempty"` // RetryCount at the last reset; these failures do not count toward MaxRetries
	NextRetryAt    time.Time      `json:"nextRetryAt,omitzero"`
	FailingSince   time.Time      `json:"failingSince,omitzero"`   // when the subscription's RetryFor began to run; zero without one
	WaitsInOutbox  bool           `json:"waitsInOutbox,omitempty"` // the message is acked, and the relay sends the retry
	ErrorCode      string         `json:"errorCode,omitempty"`
	ErrorMessage   string         `json:"errorMessage,omitempty"`
	Attempts       []mesh.Attempt `json:"attempts"`            // the latest 20 attempts
	DecidedBy      string         `json:"decidedBy,omitempty"` // the operator who last replayed, skipped or marked the event
	Reason         string         `json:"reason,omitempty"`
	DecisionID     string         `json:"decisionId,omitempty"`  // id of the operator's job or request, if any
	Marked         bool           `json:"marked,omitempty"`      // an operator marked the event failed; no attempt did
	Inbox          string         `json:"inbox,omitempty"`       // only read: where a handler has noted the success in its own transaction
	ClashesWith    string         `json:"clashesWith,omitempty"` // the id of the earlier event that has had this event's key
	StandsFor      string         `json:"standsFor,omitempty"`   // the id of the dropped event of which this one is a copy
	CreatedAt      time.Time      `json:"createdAt"`
	UpdatedAt      time.Time      `json:"updatedAt"`

	// Wait says why a failed event waits now: "retry", "postponed", "no_handler", "cancelled" or "fault". A stored
	// record may lack it.
	Wait string `json:"wait,omitempty"`
	// WaitReason is the text of the last run, if that came after the failure and was no attempt.
	WaitReason string `json:"waitReason,omitempty"`

	// ClashReplayed says that an operator has replayed the event after a clash, so it runs although its key has a note.
	ClashReplayed bool `json:"clashReplayed,omitempty"`

	OnExhausted Exhaustion `json:"onExhausted,omitzero"` // jetmesh's own notes about that function
}

// Closed reports whether no attempt is planned or wanted any more.
func (r *Record) Closed() bool { return r.Status == RecordDispatched || r.Status == RecordSkipped }

// Fail counts a failure that did not come from a handler, such as an operator's. If retries remain, it schedules the
// next attempt with the default backoff.
func (r *Record) Fail(code, message string) {
	r.FailWith(invoke.Failed(code, "%s", message), mesh.Backoff{})
}

// FailWith counts a failure at UpdatedAt and, if retries remain, schedules the next attempt. Events and compensation
// commands both use it.
func (r *Record) FailWith(f *invoke.Failure, b mesh.Backoff) {
	r.Status = RecordFailed
	r.Marked = false
	r.WaitsInOutbox = false
	r.Wait = string(eventstate.WaitRetry)
	r.WaitReason = ""
	r.RetryCount++
	r.ErrorCode = f.Code
	r.ErrorMessage = bounds.Clip(f.Text, bounds.MaxErrorText)
	r.Exhausted = f.Permanent || r.exhausted()
	r.NextRetryAt = time.Time{}
	if r.Exhausted {
		return
	}
	delay := f.Delay
	if delay < 0 {
		delay = b.Delay(r.failuresInARow())
	}
	r.NextRetryAt = r.UpdatedAt.Add(delay)
}

// failuresInARow counts the failures since the latest success, including the one that is not in Attempts yet. An event
// can fail after a success if it is sent again, as by a repair.
func (r *Record) failuresInARow() int {
	for i, a := range slices.Backward(r.Attempts) {
		if a.ErrorCode == "" {
			return len(r.Attempts) - i
		}
	}
	return r.RetryCount
}

// exhausted reports whether no retry is left. RetryCount never decreases; a reset raises RetriesBefore instead.
func (r *Record) exhausted() bool { return r.RetryCount-r.RetriesBefore >= r.MaxRetries }

// A BlockedKey is an aggregate whose events wait behind a retrying event in an ordered subscription.
type BlockedKey struct {
	AggregateType, AggregateID string
	Head                       Record    // record of the event that blocks the others
	Since                      time.Time // when the blocking event first failed
	NextRetryAt                time.Time // when the blocking event is retried
}
