package mesh

import (
	"context"

	"jetmesh/internal/engine/view"
)

// A View keeps the failure records in memory, for lists and summaries. Its methods may be called at any time, and say
// how fresh their answer is.
type View struct {
	// OnFailedAgain, unless it is nil, is called for each event that has failed since a job replayed it, with the
	// record's DecisionID and <subscription>.<event id>. It must return soon, and must not use the view. Set it before
	// Run.
	OnFailedAgain func(job, key string)

	*records // its further methods serve the admin API
}

type records = view.View

// NewView makes a view. It is empty and stale until [View.Run] has read the records.
func NewView(m *Mesh) *View { return &View{records: view.New(m.bus, m.ledger, m.registry, m.dead)} }

// Run keeps the view up to date until ctx ends. It retries after failures, and the view reports itself stale meanwhile.
// It returns nats.ErrConnectionClosed if the connection is closed permanently.
func (v *View) Run(ctx context.Context) error {
	v.records.OnFailedAgain = v.OnFailedAgain
	return v.records.Run(ctx)
}

// List returns one page of records, the latest change first. limit is 1 to 200. Pass "" as cursor for the first page,
// then the returned next, which is "" on the last page. A record that changes between two pages is not shown again.
func (v *View) List(f RecordFilter, limit int, cursor string) (page []Record, next string, fresh Freshness, err error) {
	return v.records.List(f, limit, cursor)
}

// Of returns an event's failure record at each subscription that has one, by name.
func (v *View) Of(eventID string) ([]Record, Freshness) { return v.records.Of(eventID) }

// Summarize counts the failed and skipped records that match, by consumer, event type, aggregate type and status.
func (v *View) Summarize(f RecordFilter) ([]Summary, Freshness) { return v.records.Summarize(f) }

// DeadLettersOf reads an event's latest 20 dead letters, oldest first. It may miss one that was stored a moment ago.
func (v *View) DeadLettersOf(ctx context.Context, eventID string) ([]DeadLetter, error) {
	return v.records.DeadLettersOf(ctx, eventID)
}

// Parked counts, by subscription, the failed events that wait in NATS for their next attempt.
func (v *View) Parked() map[string]int { return v.records.Parked() }

// IsQueue reports whether a subscription is, or last was, the [Queue] of a webhook endpoint.
func (v *View) IsQueue(subscription string) bool { return v.records.IsQueue(subscription) }

// Freshness reports how current the view's data is.
func (v *View) Freshness() Freshness { return v.records.Freshness() }
