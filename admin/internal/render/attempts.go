package render

import (
	"cmp"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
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
	if code == "" || code == invoke.CodeOnExhaustedRan {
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

func attemptFromRow(a operator.Attempt) client.Attempt {
	message, stack := SplitStack(a.ErrorMessage)
	return client.Attempt{Generation: a.Generation, Attempt: a.Attempt, Instance: a.Instance, StartedAt: a.StartedAt.UTC(), DurationMs: Millis(a.Duration),
		Outcome: AttemptOutcome(a.ErrorCode), ErrorCode: a.ErrorCode, ErrorMessage: message, Stack: stack}
}

// DeliveryLog returns an event's attempts, oldest first. The log lacks two kinds. The row has the successful attempt, and
// the owner's failure record has the latest failures of a long outage. owners may be nil.
func DeliveryLog(r *store.Row, attempts []operator.Attempt, owners *meshtype.Record) []client.Attempt {
	var log []client.Attempt
	for _, a := range attempts {
		log = append(log, attemptFromRow(a))
	}
	add := func(a client.Attempt) {
		at, logged := slices.BinarySearchFunc(log, a, func(a, b client.Attempt) int {
			return cmp.Or(a.Generation-b.Generation, a.Attempt-b.Attempt)
		})
		if !logged {
			log = slices.Insert(log, at, a)
		}
	}
	if last, ok := successfulAttempt(r); ok {
		add(last)
	}
	failures := r.RetryCount
	if owners != nil {
		failures = max(failures, owners.RetryCount)
		for _, a := range owners.Attempts {
			if a.ErrorCode != "" {
				add(attemptFromRecord(a))
			}
		}
	}
	return withGaps(log, failures)
}

// withGaps notes where a list lacks some of its record's failures. The numbers alone do not tell, because a postponement
// takes one too.
func withGaps(list []client.Attempt, failures int) []client.Attempt {
	for i := range list {
		if list[i].Outcome == AttemptFailed {
			failures--
		}
	}
	for i := len(list) - 1; i >= 0 && failures > 0; i-- {
		a, previous := &list[i], 0
		if i > 0 && list[i-1].Generation == a.Generation {
			previous = list[i-1].Attempt
		}
		a.OmittedBefore = max(min(a.Attempt-previous-1, failures), 0)
		failures -= a.OmittedBefore
	}
	return list
}

// successfulAttempt builds the successful attempt from the row's columns. It reports false if there is none.
func successfulAttempt(r *store.Row) (client.Attempt, bool) {
	if r.Status != outbox.StatusDispatched || r.StartedAt == nil || r.Attempt == 0 {
		return client.Attempt{}, false
	}
	return client.Attempt{Generation: r.Generation, Attempt: r.Attempt, Instance: r.LockedBy, StartedAt: OptionalTime(r.StartedAt), DurationMs: Millis(r.Duration), Outcome: AttemptSucceeded}, true
}

func attemptFromRecord(a mesh.Attempt) client.Attempt {
	message, stack := SplitStack(a.ErrorMessage)
	return client.Attempt{Generation: a.Generation, Attempt: a.Number, Instance: a.Instance, StartedAt: UTC(a.StartedAt), DurationMs: Millis(a.Duration),
		Outcome: AttemptOutcome(a.ErrorCode), ErrorCode: a.ErrorCode, ErrorMessage: message, Stack: stack}
}

// Attempts converts the attempts of a failure record, dead letter or command, which has failed that many times.
func Attempts(list []mesh.Attempt, failures int) []client.Attempt {
	var to []client.Attempt
	for _, a := range list {
		to = append(to, attemptFromRecord(a))
	}
	return withGaps(to, failures)
}

// FailureRecord converts a failure record with its attempts.
func FailureRecord(r *meshtype.Record) client.FailureRecord {
	message, _ := SplitStack(r.ErrorMessage) // drop a panic's stack trace here: the attempt shows it
	return client.FailureRecord{
		Subscription: r.Subscription, Status: r.Status, Generation: r.Generation, RetryCount: r.RetryCount, MaxRetries: r.MaxRetries, Exhausted: r.Exhausted,
		NextRetryAt: UTC(r.NextRetryAt), ErrorCode: r.ErrorCode, ErrorMessage: message, DecidedBy: r.DecidedBy, Reason: r.Reason, UpdatedAt: UTC(r.UpdatedAt),
		Attempts: Attempts(r.Attempts, r.RetryCount),
	}
}
