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
//
// Deprecated: only the engine calls handlers. Test a handler with package outboxtest.
type Failure = invoke.Failure

// Failed makes a failure that did not come from a handler's error.
//
// Deprecated: only the engine calls handlers. Test a handler with package outboxtest.
func Failed(code, format string, args ...any) *Failure { return invoke.Failed(code, format, args...) }

// Try runs a handler under a timeout and stores the result in failed.
//
// Deprecated: only the engine calls handlers. Test a handler with package outboxtest.
func Try(ctx context.Context, timeout time.Duration, failed **Failure, handler func(context.Context) error) {
	invoke.Try(ctx, timeout, failed, handler)
}

// An Outcome is the result of one attempt.
//
// Deprecated: only relays read outcomes. The outbox has the log of attempts.
type Outcome = wire.Outcome

// An OutcomeBatch is one message of the outcomes stream.
//
// Deprecated: only relays read outcomes. The outbox has the log of attempts.
type OutcomeBatch = wire.OutcomeBatch

// ParseOutcomes reads a message of the outcomes stream: successes first.
//
// Deprecated: only relays read outcomes. The outbox has the log of attempts.
func ParseOutcomes(data []byte) (OutcomeBatch, error) { return wire.ParseOutcomes(data) }

// Unreachable reports whether the server is down or electing a leader, as opposed to refusing the request.
//
// Deprecated: [Mesh.Run] and [KeepConnected] wait out outages.
func Unreachable(err error) bool { return bus.Unreachable(err) }

// Tracer is a provider's tracer for the spans of the mesh, or nil.
//
// Deprecated: use [Mesh.Tracer].
func Tracer(p trace.TracerProvider) trace.Tracer { return bus.Tracer(p) }

// A Decision is an operator's decision about one event at one subscription.
//
// Deprecated: use outbox.Operator.
type Decision = ledger.Decision

// A Recorded is a failure record and its revision.
//
// Deprecated: use [Mesh.Record].
type Recorded = ledger.Recorded

// An OutcomeReader is the durable through which one outbox reads the outcomes of its events.
//
// Deprecated: use `jetmesh doctor`.
type OutcomeReader = registry.OutcomeReader

// A FailureGroup counts the records that failed for the same reason.
//
// Deprecated: use the failure groups and summaries of the admin API.
type FailureGroup = view.FailureGroup

// A Tally counts failed and skipped events in groups.
//
// Deprecated: use the failure groups and summaries of the admin API.
type Tally = view.Tally

// A TallyKey identifies a group.
//
// Deprecated: use the failure groups and summaries of the admin API.
type TallyKey = view.TallyKey

// A Counted is an event or command in a [Tally].
//
// Deprecated: use the failure groups and summaries of the admin API.
type Counted = view.Counted
