package admin

import (
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const (
	attemptSucceeded = "succeeded"
	attemptFailed    = "failed"
)

func attemptOutcome(code string) string {
	if code == "" {
		return attemptSucceeded
	}
	return attemptFailed
}

// apart takes the stack out of the text of a panic.
func apart(text string) (message, stack string) {
	message, stack, found := strings.Cut(text, "\ngoroutine ")
	if !found || !strings.HasPrefix(text, "panic: ") {
		return text, ""
	}
	return message, "goroutine " + stack
}

func attemptOfRow(a outbox.Attempt) client.Attempt {
	message, stack := apart(a.ErrorMessage)
	return client.Attempt{Generation: a.Generation, Attempt: a.Attempt, Instance: a.Instance, StartedAt: a.StartedAt.UTC(), DurationMs: millis(a.Duration),
		Outcome: attemptOutcome(a.ErrorCode), ErrorCode: a.ErrorCode, ErrorMessage: message, Stack: stack}
}

// deliveryLog returns the logged attempts and the successful one, which is logged only if its handler left a note.
func deliveryLog(r *outbox.Row, attempts []outbox.Attempt) []client.Attempt {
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
	return client.Attempt{Generation: r.Generation, Attempt: r.Attempt, Instance: r.LockedBy, StartedAt: timeOf(r.StartedAt), DurationMs: millis(r.Duration), Outcome: attemptSucceeded}, true
}

func attemptOfMesh(a mesh.Attempt) client.Attempt {
	message, stack := apart(a.ErrorMessage)
	return client.Attempt{Attempt: a.Number, Instance: a.Instance, StartedAt: utc(a.StartedAt), DurationMs: millis(a.Duration),
		Outcome: attemptOutcome(a.ErrorCode), ErrorCode: a.ErrorCode, ErrorMessage: message, Stack: stack}
}

func attemptsOfMesh(list []mesh.Attempt) []client.Attempt {
	var to []client.Attempt
	for _, a := range list {
		to = append(to, attemptOfMesh(a))
	}
	return to
}

func recordOf(r *mesh.Record) client.FailureRecord {
	message, _ := apart(r.ErrorMessage) // the attempt has the stack
	return client.FailureRecord{
		Subscription: r.Subscription, Status: r.Status, Generation: r.Generation, RetryCount: r.RetryCount, MaxRetries: r.MaxRetries, Exhausted: r.Exhausted,
		NextRetryAt: utc(r.NextRetryAt), ErrorCode: r.ErrorCode, ErrorMessage: message, DecidedBy: r.DecidedBy, Reason: r.Reason, UpdatedAt: utc(r.UpdatedAt),
		Attempts: attemptsOfMesh(r.Attempts),
	}
}
