package mesh

import (
	"context"

	"jetmesh/internal/engine/view"
)

// Record reads the failure record of an event from the leader, with the revision that
// a change of it is compared with. A record that does not exist is nil without error.
func (m *Mesh) Record(ctx context.Context, subscription, eventID string) (*Record, uint64, error) {
	return m.ledger.Record(ctx, subscription, eventID)
}

// Blocked lists the blocked aggregates of an ordered subscription, those that are blocked the longest
// first, from the failure records; any process may ask. The numbers of followers are the active
// process's, a second old, and known for up to 1,000 aggregates; messages that it has not
// taken yet are not counted.
func (m *Mesh) Blocked(ctx context.Context, subscription string) ([]BlockedKey, error) {
	return m.ledger.Blocked(ctx, subscription)
}

// DeadLetters lists dead letters, newest first, without their payloads. limit is 1 to 200; cursor
// is the one that the page before returned, "" for the first. The cursor returned is "" on the
// last page. Of a subscription that was renamed, those under its former names are listed too.
func (m *Mesh) DeadLetters(ctx context.Context, f DeadFilter, limit int, cursor string) (page []DeadLetter, next string, err error) {
	return m.dead.DeadLetters(ctx, f, limit, cursor)
}

// EachDeadLetter calls fn with every dead letter that matches, the oldest first, without payloads. An error of fn ends it.
func (m *Mesh) EachDeadLetter(ctx context.Context, f DeadFilter, fn func(DeadLetter) error) error {
	return m.dead.EachDeadLetter(ctx, f, fn)
}

// DeadLetter reads one dead letter with its payload, or [ErrNoDeadLetter].
func (m *Mesh) DeadLetter(ctx context.Context, seq uint64) (DeadLetter, error) {
	return m.dead.DeadLetter(ctx, seq)
}

// DeadLetterDepths counts the stored dead letters of each subscription that has some, by the server's index of subjects: two round
// trips, and one more per 100,000 kinds of events.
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
// call its method Run(ctx), which follows the records until ctx ends. Its other methods serve this module's packages.
type View = view.View
