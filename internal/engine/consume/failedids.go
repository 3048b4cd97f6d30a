package consume

import (
	"context"
	"sync"

	"jetmesh/internal/engine/ledger"
)

// failedIDs lists the subscription's events that had a failure record when the durable was bound, or at the latest
// reconnect. Such an event can arrive as a first delivery: a crashed server forgets its latest deliveries (measured: a
// durable's state reaches the disk up to 100 ms late), and a recreated durable forgets them all.
type failedIDs struct {
	mu    sync.Mutex
	signs uint64 // runner.interruptions when the records were listed
	ids   map[string]bool
}

// of reports whether the list was loaded at the given count of interruptions.
func (f *failedIDs) of(signs uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.signs == signs
}

// mayHold reports whether an event that arrived at the given count of interruptions may already have a record.
func (f *failedIDs) mayHold(eventID string, signs uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.signs != signs || f.ids[eventID]
}

// load lists the ids of the subscription's failure records.
func (f *failedIDs) load(ctx context.Context, l *ledger.Ledger, subscription string, signs uint64) error {
	ids, err := l.IDs(ctx, subscription)
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.signs, f.ids = signs, ids
	return nil
}
