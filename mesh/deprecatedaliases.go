package mesh

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/view"
	"jetmesh/internal/engine/wire"
)

// A Failure describes a failed attempt.
type Failure = invoke.Failure

// Failed makes a failure that did not come from a handler's error.
func Failed(code, format string, args ...any) *Failure { return invoke.Failed(code, format, args...) }

// Try runs a handler under a timeout and stores the result in failed, nil for success: its error, as [Permanent] and [RetryAfter] classify
// it, its panic, or its timeout. A handler that ends its goroutine does not return from here, and has failed too.
func Try(ctx context.Context, timeout time.Duration, failed **Failure, handler func(context.Context) error) {
	invoke.Try(ctx, timeout, failed, handler)
}

// An Outcome is what one attempt came to. It travels from the handler's process to the
// outbox that wrote the event, whose row it settles, and is the event's delivery log.
// The JSON names are short because every failure pays for them; stored batches keep them.
type Outcome = wire.Outcome

// An OutcomeBatch is one message of the outcomes stream.
type OutcomeBatch = wire.OutcomeBatch

// ParseOutcomes reads a message of the outcomes stream: successes first.
func ParseOutcomes(data []byte) (OutcomeBatch, error) { return wire.ParseOutcomes(data) }

// Unreachable reports whether the server is down or electing a leader, as opposed to refusing the request.
func Unreachable(err error) bool { return bus.Unreachable(err) }

// Tracer is a provider's tracer for the spans of the mesh. It is nil, and making a span costs nothing, where there is no
// provider: the one given is nil, or OpenTelemetry's no-op, or the global one while nobody has set it.
func Tracer(p trace.TracerProvider) trace.Tracer { return bus.Tracer(p) }

// A Decision is an operator's word about one event at one subscription: it raised the record's
// generation, and messages of a lower one count for nothing. While a decision is open, under
// <subscription>.<eventId>.open beside the record, runners look at the record before they run
// the handler even of a first delivery, and a relay makes the row follow. The set of open
// decisions is small; runners watch it.
type Decision = ledger.Decision

// A Recorded is a failure record and the revision at which it was read; nil and 0 where there is none.
type Recorded = ledger.Recorded

// An OutcomeReader is the durable through which one outbox reads the outcomes of its events.
type OutcomeReader = registry.OutcomeReader

// A FailureGroup is how many records a subscription has that failed for the same reason, or were skipped after it.
type FailureGroup = view.FailureGroup

// A Tally counts failed and skipped events, or commands, in groups as they come and go, so that a summary does not look at
// each. It is not safe for concurrent use.
type Tally = view.Tally

// A TallyKey identifies a group.
type TallyKey = view.TallyKey

// A Counted is an event or command in a [Tally]. It is ignored unless it is failed or skipped.
type Counted = view.Counted

// A FailureVariant is the failures of a group whose errors have the same HTTP, SMTP, SQLSTATE and gRPC codes.
type FailureVariant = view.FailureVariant

// An ErrorFilter selects failures by their last error. Fields that are set must all match; of a list, one value must.
type ErrorFilter = view.ErrorFilter
