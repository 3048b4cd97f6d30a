package ledger

import (
	"slices"
	"time"

	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/eventstate"
	"jetmesh/mesh"
)

// LastAttempt is the number of the last attempt that was recorded.
func LastAttempt(r *meshtype.Record) int {
	if len(r.Attempts) == 0 {
		return 0
	}
	return r.Attempts[len(r.Attempts)-1].Number
}

// Superseded reports whether the record holds the given attempt by the given process, and also a later attempt.
func Superseded(r *meshtype.Record, attempt int, instance string) bool {
	return r != nil && LastAttempt(r) > attempt &&
		slices.ContainsFunc(r.Attempts, func(a mesh.Attempt) bool { return a.Number == attempt && a.Instance == instance })
}

// SurplusFailures returns how often the event has failed since its last attempt was spent. It is negative while attempts
// are left.
func SurplusFailures(r *meshtype.Record) int { return r.RetryCount - r.RetriesBefore - r.MaxRetries }

// InOvertime reports whether the event has no attempts left, and is still retried because of RetryFor, or because
// its OnExhausted has failed.
func InOvertime(r *meshtype.Record) bool {
	if FunctionFails(r) {
		return true
	}
	return r.Status == meshtype.RecordFailed && !r.Exhausted && !r.FailingSince.IsZero() && SurplusFailures(r) >= 0
}

// IsPostponed reports whether the event has failed earlier, and was postponed since.
func IsPostponed(r *meshtype.Record) bool {
	return r.Status == meshtype.RecordFailed && !r.Exhausted && eventstate.Wait(r.Wait).IsPlanned()
}

// NewRecord makes the record of an event that has not failed yet.
func NewRecord(e *mesh.Event, subscription string, now time.Time) *meshtype.Record {
	return &meshtype.Record{
		Status: meshtype.RecordStarted, EventID: e.ID, Subscription: subscription, Source: e.Source, Consumer: e.Consumer, EventType: e.Type,
		AggregateType: e.AggregateType, AggregateID: e.AggregateID, IdempotencyKey: e.IdempotencyKey, TraceID: e.TraceID, CreatedAt: now,
	}
}

// Conclude adds a finished attempt to the record and updates its status. f is nil for a success.
func Conclude(r *meshtype.Record, a mesh.Attempt, f *invoke.Failure, b mesh.Backoff) {
	r.Status = meshtype.RecordDispatched
	r.Starts = 0
	r.NextRetryAt = time.Time{}
	r.ErrorCode = ""
	r.ErrorMessage = ""
	r.Exhausted = false
	r.WaitsInOutbox = false
	r.Wait = ""
	r.WaitReason = ""
	if f == nil {
		r.FailingSince = time.Time{}
	} else {
		r.FailWith(f, b)
		a.ErrorCode, a.ErrorMessage = r.ErrorCode, r.ErrorMessage
	}
	r.Attempts = append(r.Attempts, a)
	r.Attempts = r.Attempts[max(0, len(r.Attempts)-wire.KeptAttempts):]
}

// RecordKey is the key of a record in the bucket.
func RecordKey(r *meshtype.Record) string { return r.Subscription + "." + r.EventID }
