package mesh

import (
	"context"
	"time"
)

// ClaimedBy names the subscription that owns a consumer.
//
// Deprecated: use [Mesh.Subscriptions].
func (m *Mesh) ClaimedBy(ctx context.Context, consumer string) (string, error) {
	return m.registry.ClaimedBy(ctx, consumer)
}

// OutcomeReaders lists the outboxes that have had a relay on this mesh.
//
// Deprecated: use `jetmesh doctor`.
func (m *Mesh) OutcomeReaders(ctx context.Context) ([]OutcomeReader, error) {
	return m.registry.OutcomeReaders(ctx)
}

// Records reads the failure records of events.
//
// Deprecated: use [Mesh.Record].
func (m *Mesh) Records(ctx context.Context, subscription string, eventIDs []string) ([]Recorded, error) {
	return m.ledger.Records(ctx, subscription, eventIDs)
}

// EachRecord calls fn with every failure record.
//
// Deprecated: use a [View].
func (m *Mesh) EachRecord(ctx context.Context, fn func(rec *Record, revision uint64)) error {
	return m.ledger.EachRecord(ctx, fn)
}

// Decide stores an operator's decision by compare-and-set.
//
// Deprecated: use outbox.Operator.
func (m *Mesh) Decide(ctx context.Context, rec *Record, revision uint64) error {
	return m.ledger.Decide(ctx, rec, revision)
}

// DecideMany stores many decisions.
//
// Deprecated: use outbox.Operator.
func (m *Mesh) DecideMany(ctx context.Context, list []Recorded, passing bool) (opened []Decision, errs []error) {
	return m.ledger.DecideMany(ctx, list, passing)
}

// OpenDecisions lists the open decisions.
//
// Deprecated: the relay finishes them.
func (m *Mesh) OpenDecisions(ctx context.Context) ([]Decision, error) {
	return m.ledger.OpenDecisions(ctx)
}

// CloseDecision ends a decision.
//
// Deprecated: the relay does this.
func (m *Mesh) CloseDecision(ctx context.Context, d Decision) error {
	return m.ledger.CloseDecision(ctx, d)
}

// ForgetRecord deletes a closed record.
//
// Deprecated: the relay does this.
func (m *Mesh) ForgetRecord(ctx context.Context, subscription, eventID string, revision uint64) error {
	return m.ledger.ForgetRecord(ctx, subscription, eventID, revision)
}

// Outstanding is the time of a subscription's oldest unacked message.
//
// Deprecated: only the relay's purge needs it.
func (m *Mesh) Outstanding(ctx context.Context, subscription, consumer, eventType string) (oldest time.Time, err error) {
	return m.registry.Outstanding(ctx, subscription, consumer, eventType)
}

// DeadLettersFrom reads a batch of dead letters, starting at sequence seq.
//
// Deprecated: use [Mesh.EachDeadLetter].
func (m *Mesh) DeadLettersFrom(ctx context.Context, seq uint64) (letters []DeadLetter, next uint64, err error) {
	return m.dead.DeadLettersFrom(ctx, seq)
}

// NoteTrim counts the events that taps will miss by a purge.
//
// Deprecated: the relay does this.
func (m *Mesh) NoteTrim(ctx context.Context, before uint64, consumers ...string) error {
	return m.registry.NoteTrim(ctx, before, consumers...)
}

// MoveReplays moves a tap's replays to the stream's end.
//
// Deprecated: the relay does this.
func (m *Mesh) MoveReplays(ctx context.Context, subscription string, from, below uint64) error {
	return m.registry.MoveReplays(ctx, subscription, from, below)
}

// MarkRefilled records that events that a tap missed were sent to it again.
//
// Deprecated: outbox's Operator.Refill does this.
func (m *Mesh) MarkRefilled(ctx context.Context, subscription, consumer string, from, to time.Time) error {
	return m.registry.MarkRefilled(ctx, subscription, consumer, from, to)
}

// ReconcilePauses pauses or resumes each durable to match its checkpoint.
//
// Deprecated: the admin API does this.
func (m *Mesh) ReconcilePauses(ctx context.Context) error {
	return m.registry.ReconcilePauses(ctx)
}

// OnDenied calls fn with the connection's permission errors.
//
// Deprecated: use the connection's error handler.
func (m *Mesh) OnDenied(fn func(*PermissionError) bool) (stop func()) {
	return m.bus.OnDenied(fn)
}

// UntilClosed is a context that ends when the connection is closed.
//
// Deprecated: use [KeepConnected].
func (m *Mesh) UntilClosed(ctx context.Context) (context.Context, func()) {
	return m.bus.UntilClosed(ctx)
}
