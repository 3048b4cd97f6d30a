package ledger

import (
	"time"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/eventstate"
	"jetmesh/mesh"
)

// ByRelay is the DecidedBy of a decision that no operator has made.
const ByRelay = "relay"

// FunctionState returns the state of the event's OnExhausted, or "" if it has none in the record's generation.
func FunctionState(r *meshtype.Record) string {
	if r.OnExhausted.Generation != r.Generation {
		return ""
	}
	return r.OnExhausted.State
}

// FunctionIsDue reports whether the handler has finally failed, and its OnExhausted has yet to end.
func FunctionIsDue(r *meshtype.Record) bool {
	return FunctionState(r) == meshtype.ExhaustionDue && r.Status == meshtype.RecordFailed && !r.Exhausted
}

// FunctionRan reports whether OnExhausted has succeeded, and has left the event exhausted.
func FunctionRan(r *meshtype.Record) bool {
	return FunctionState(r) == meshtype.ExhaustionRan && r.Exhausted
}

// FunctionFails reports whether OnExhausted has failed, and is retried.
func FunctionFails(r *meshtype.Record) bool { return FunctionIsDue(r) && r.OnExhausted.Failures > 0 }

// CallsNobody reports whether OnExhausted has dealt with the event, or may do so in its first run.
func CallsNobody(r *meshtype.Record) bool {
	return FunctionState(r) == meshtype.ExhaustionDealtWith || FunctionIsDue(r) && !FunctionFails(r)
}

// ConcludeFunction adds a run of OnExhausted that has not handled the event, and sets the event's error. Without a next
// run, the event is exhausted.
func ConcludeFunction(r *meshtype.Record, run mesh.Attempt, code, message string, next time.Time) {
	r.Starts = 0
	r.Wait = string(eventstate.WaitRetry)
	r.WaitReason = ""
	r.ErrorCode = code
	r.ErrorMessage = message
	r.NextRetryAt = next
	r.Exhausted = next.IsZero()
	r.Attempts = append(r.Attempts, run)
	r.Attempts = r.Attempts[max(0, len(r.Attempts)-wire.KeptAttempts):]
}
