package render

import (
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const (
	AttemptSucceeded = "succeeded"
	AttemptFailed    = "failed"
)

func AttemptOutcome(code string) string {
	if code == "" {
		return AttemptSucceeded
	}
	return AttemptFailed
}

// Apart takes the stack out of the text of a panic.
func Apart(text string) (message, stack string) {
	message, stack, found := strings.Cut(text, "\ngoroutine ")
	if !found || !strings.HasPrefix(text, "panic: ") {
		return text, ""
	}
	return message, "goroutine " + stack
}

func attemptOfRow(a outbox.Attempt) client.Attempt {
	message, stack := Apart(a.ErrorMessage)
	return client.Attempt{Generation: a.Generation, Attempt: a.Attempt, Instance: a.Instance, StartedAt: a.StartedAt.UTC(), DurationMs: Millis(a.Duration),
		Outcome: AttemptOutcome(a.ErrorCode), ErrorCode: a.ErrorCode, ErrorMessage: message, Stack: stack}
}

// DeliveryLog returns the logged attempts and the successful one, which is logged only if its handler left a note.
func DeliveryLog(r *outbox.Row, attempts []outbox.Attempt) []client.Attempt {
	var log []client.Attempt
	for _, a := range attempts {
		log = append(log, attemptOfRow(a))
	}
	last, ok := successOf(r)
	if ok && !slices.ContainsFunc(attempts, func(a outbox.Attempt) bool { return a.Generation == last.Generation && a.Attempt == last.Attempt }) {
		log = append(log, last)
	}
	return log
}

// successOf is the attempt that succeeded, which stands in the row.
func successOf(r *outbox.Row) (client.Attempt, bool) {
	if r.Status != outbox.StatusDispatched || r.StartedAt == nil || r.Attempt == 0 {
		return client.Attempt{}, false
	}
	return client.Attempt{Generation: r.Generation, Attempt: r.Attempt, Instance: r.LockedBy, StartedAt: TimeOf(r.StartedAt), DurationMs: Millis(r.Duration), Outcome: AttemptSucceeded}, true
}

func attemptOfMesh(a mesh.Attempt) client.Attempt {
	message, stack := Apart(a.ErrorMessage)
	return client.Attempt{Attempt: a.Number, Instance: a.Instance, StartedAt: Utc(a.StartedAt), DurationMs: Millis(a.Duration),
		Outcome: AttemptOutcome(a.ErrorCode), ErrorCode: a.ErrorCode, ErrorMessage: message, Stack: stack}
}

func AttemptsOfMesh(list []mesh.Attempt) []client.Attempt {
	var to []client.Attempt
	for _, a := range list {
		to = append(to, attemptOfMesh(a))
	}
	return to
}

func RecordOf(r *mesh.Record) client.FailureRecord {
	message, _ := Apart(r.ErrorMessage) // the attempt has the stack
	return client.FailureRecord{
		Subscription: r.Subscription, Status: r.Status, Generation: r.Generation, RetryCount: r.RetryCount, MaxRetries: r.MaxRetries, Exhausted: r.Exhausted,
		NextRetryAt: Utc(r.NextRetryAt), ErrorCode: r.ErrorCode, ErrorMessage: message, DecidedBy: r.DecidedBy, Reason: r.Reason, UpdatedAt: Utc(r.UpdatedAt),
		Attempts: AttemptsOfMesh(r.Attempts),
	}
}
