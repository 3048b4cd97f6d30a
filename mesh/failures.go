package mesh

import "context"

// Record reads an event's failure record from the stream leader, with its revision for compare-and-set. It returns nil
// and no error if there is no record.
func (m *Mesh) Record(ctx context.Context, subscription, eventID string) (*Record, uint64, error) {
	return m.ledger.Record(ctx, subscription, eventID)
}

// Blocked lists the blocked aggregates of an ordered subscription, longest blocked first. It reads the failure records,
// so any process may call it. The events that wait are in their outbox; see outbox.Schema.HeldAggregates.
func (m *Mesh) Blocked(ctx context.Context, subscription string) ([]BlockedKey, error) {
	return m.ledger.Blocked(ctx, subscription)
}

// DeadLetters returns a page of dead letters, newest first, without payloads. limit is 1 to 200. Pass "" as cursor for
// the first page, then the returned next, which is "" on the last page. Dead letters stored under a subscription's
// former names are included.
func (m *Mesh) DeadLetters(ctx context.Context, f DeadFilter, limit int, cursor string) (page []DeadLetter, next string, err error) {
	return m.dead.DeadLetters(ctx, f, limit, cursor)
}

// EachDeadLetter calls fn with each matching dead letter, oldest first, without payloads. It stops at fn's first error.
func (m *Mesh) EachDeadLetter(ctx context.Context, f DeadFilter, fn func(DeadLetter) error) error {
	return m.dead.EachDeadLetter(ctx, f, fn)
}

// DeadLetter reads one dead letter with its payload, or [ErrNoDeadLetter].
func (m *Mesh) DeadLetter(ctx context.Context, seq uint64) (DeadLetter, error) {
	return m.dead.DeadLetter(ctx, seq)
}

// DeadLetterDepths counts dead letters by subscription, omitting subscriptions with none. It uses the server's subject
// index: two round trips, plus one per 100,000 subjects.
func (m *Mesh) DeadLetterDepths(ctx context.Context) (map[string]uint64, error) {
	return m.dead.DeadLetterDepths(ctx)
}

// DiscardDeadLetter deletes a dead letter permanently. The event's row and record stay.
func (m *Mesh) DiscardDeadLetter(ctx context.Context, seq uint64) error {
	return m.dead.DiscardDeadLetter(ctx, seq)
}
