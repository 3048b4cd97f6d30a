package mesh

import (
	"context"

	"jetmesh/internal/engine/view"
)

// Record reads an event's failure record from the stream leader, with its revision for compare-and-set. It returns nil
// and no error if there is no record.
func (m *Mesh) Record(ctx context.Context, subscription, eventID string) (*Record, uint64, error) {
	return m.ledger.Record(ctx, subscription, eventID)
}

// Blocked lists the blocked aggregates of an ordered subscription, longest blocked first. It reads the failure records,
// so any process may call it. Follower counts come from the active process: they are about a second old, cover up to
// 1,000 aggregates, and omit messages that the process has not fetched yet.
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

// NewView makes a view; it is empty and stale until its Run has read the bucket.
func NewView(m *Mesh) *View { return view.New(m.bus, m.ledger, m.registry, m.dead) }

// A View keeps the failure records in memory, for the admin API and for notifications. Make one with [NewView], and
// call its method Run(ctx), which follows the records until ctx ends. Read it with these methods:
//
//	List(f RecordFilter, limit int, cursor string) (page []Record, next string, fresh Freshness, err error)
//	Of(eventID string) ([]Record, Freshness)
//	Summarize(f RecordFilter) ([]Summary, Freshness)
//	DeadLettersOf(ctx context.Context, eventID string) ([]DeadLetter, error)
//	Parked() map[string]int
//	IsTap(subscription string) bool
//	Freshness() Freshness
//
// Its other methods serve this module's packages. "go doc jetmesh/internal/engine/view.View" describes all of them.
type View = view.View
