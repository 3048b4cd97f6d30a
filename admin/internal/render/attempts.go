package render

import (
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/internal/engine/sibling"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const (
	AttemptSucceeded = "succeeded"
	AttemptFailed    = "failed"
)

// AttemptOutcome returns AttemptSucceeded for an empty error code and for a run of OnExhausted that has succeeded,
// and otherwise AttemptFailed.
func AttemptOutcome(code string) string {
	if code == "" || code == sibling.CodeOnExhaustedRan {
		return AttemptSucceeded
	}
	return AttemptFailed
}

// SplitStack splits a panic's text into its message and its stack trace. Other texts are returned unchanged.
func SplitStack(text string) (message, stack string) {
	message, stack, found := strings.Cut(text, "\ngoroutine ")
	if !found || !strings.HasPrefix(text, "panic: ") {
		return text, ""
	}
	return message, "goroutine " + stack
}

func attemptFromRow(a outbox.Attempt) client.Attempt {
	message, stack := SplitStack(a.ErrorMessage)
	return client.Attempt{Generation: a.Generation, Attempt: a.Attempt, Instance: a.Instance, StartedAt: a.StartedAt.UTC(), DurationMs: Millis(a.Duration),
		Outcome: AttemptOutcome(a.ErrorCode), ErrorCode: a.ErrorCode, ErrorMessage: message, Stack: stack}
}

// DeliveryLog returns an event's attempts. It adds the successful attempt from the row, because that attempt is logged
// only if its handler attached a message to it.
func DeliveryLog(r *outbox.Row, attempts []outbox.Attempt) []client.Attempt {
	var log []client.Attempt
	for _, a := range attempts {
		log = append(log, attemptFromRow(a))
	}
	last, ok := successfulAttempt(r)
	if ok && !slices.ContainsFunc(attempts, func(a outbox.Attempt) bool { return a.Generation == last.Generation && a.Attempt == last.Attempt }) {
		log = append(log, last)
	}
	return log
}

// successfulAttempt builds the successful attempt from the row's columns. It reports false if there is none.
func successfulAttempt(r *outbox.Row) (client.Attempt, bool) {
	if r.Status != outbox.StatusDispatched || r.StartedAt == nil || r.Attempt == 0 {
		return client.Attempt{}, false
	}
	return client.Attempt{Generation: r.Generation, Attempt: r.Attempt, Instance: r.LockedBy, StartedAt: OptionalTime(r.StartedAt), DurationMs: Millis(r.Duration), Outcome: AttemptSucceeded}, true
}

func attemptFromRecord(a mesh.Attempt) client.Attempt {
	message, stack := SplitStack(a.ErrorMessage)
	return client.Attempt{Attempt: a.Number, Instance: a.Instance, StartedAt: UTC(a.StartedAt), DurationMs: Millis(a.Duration),
		Outcome: AttemptOutcome(a.ErrorCode), ErrorCode: a.ErrorCode, ErrorMessage: message, Stack: stack}
}

// Attempts converts the attempts of a failure record, dead letter or command.
func Attempts(list []mesh.Attempt) []client.Attempt {
	var to []client.Attempt
	for _, a := range list {
		to = append(to, attemptFromRecord(a))
	}
	return to
}

// FailureRecord converts a failure record with its attempts.
func FailureRecord(r *mesh.Record) client.FailureRecord {
	message, _ := SplitStack(r.ErrorMessage) // drop a panic's stack trace here: the attempt shows it
	return client.FailureRecord{
		Subscription: r.Subscription, Status: r.Status, Generation: r.Generation, RetryCount: r.RetryCount, MaxRetries: r.MaxRetries, Exhausted: r.Exhausted,
		NextRetryAt: UTC(r.NextRetryAt), ErrorCode: r.ErrorCode, ErrorMessage: message, DecidedBy: r.DecidedBy, Reason: r.Reason, UpdatedAt: UTC(r.UpdatedAt),
		Attempts: Attempts(r.Attempts),
	}
}
